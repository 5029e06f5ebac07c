/// The bounds of one instance.
enum WasmLimits {
  /// Linear memory. Firewalls written in Go, the largest plug-ins in use, need some hundred MB.
  static let memoryBytes: Int64 = 512 << 20
  /// A table has one element for each function whose address is taken.
  static let tableElements: Int64 = 1 << 20
  static let tables: Int64 = 8
  /// Of an exported function; proxy-wasm's have at most five.
  static let parameters = 5
  /// How often a running module is interrupted. Each epoch wakes a thread.
  static let epochMilliseconds = 5
  /// After the last call; then that thread sleeps.
  static let idleEpochs = 20
  /// Characters of an error, which may hold a long backtrace.
  static let errorLength = 600
  /// Unpacking stops this far beyond its limit.
  static let inflateStepBytes = 64 << 10
}
