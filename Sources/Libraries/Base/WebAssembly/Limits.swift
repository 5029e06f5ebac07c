/// The bounds of one instance.
enum WasmLimits {
  /// Linear memory. Firewalls written in Go, the largest plug-ins in use, need some hundred MB.
  static let memoryBytes: Int64 = 512 << 20
  /// The most elements in a Wasm table, which has one for each function whose address is taken.
  static let tableElements: Int64 = 1 << 20
  static let tables: Int64 = 8
  /// The most parameters of an exported function. Those of proxy-wasm have at most five.
  static let parameters = 5
  /// How often a running module is interrupted. Each epoch wakes a thread.
  static let epochMilliseconds = 5
  /// The number of epochs after the last call until the epoch thread goes to sleep.
  static let idleEpochs = 20
  /// Characters of an error, which may hold a long backtrace.
  static let errorLength = 600
  /// The step size of decompression, and so the most by which the output can overshoot its limit.
  static let inflateStepBytes = 64 << 10
}
