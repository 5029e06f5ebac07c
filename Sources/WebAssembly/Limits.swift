/// The bounds of one instance.
enum WasmLimits {
  /// Linear memory. Firewalls written in Go, the largest plug-ins in use, need some hundred MB.
  static let memoryBytes: Int64 = 512 << 20
  /// A table has one element for each function whose address is taken.
  static let tableElements: Int64 = 1 << 20
  static let tables: Int64 = 8
  /// Of an exported function; proxy-wasm's have at most five.
  static let parameters = 5
  /// The resolution of time limits.
  static let epochMilliseconds = 100
  /// Characters of an error, which may hold a long backtrace.
  static let errorLength = 600
  /// Unpacking stops this far beyond its limit.
  static let inflateStepBytes = 64 << 10
}

/// The work that one call into a module may do.
public struct WasmBudget: Sendable {
  public let instructions: UInt64
  let epochs: UInt64

  public init(instructions: UInt64, time: Duration) {
    self.instructions = instructions
    epochs = UInt64(time / .milliseconds(WasmLimits.epochMilliseconds)) + 1
  }

  private init(instructions: UInt64, epochs: UInt64) {
    self.instructions = instructions
    self.epochs = epochs
  }

  /// It keeps one whole epoch, as the first may end at once.
  public func scaled(by share: Double) -> WasmBudget {
    WasmBudget(
      instructions: UInt64(Double(instructions) * share), epochs: UInt64((Double(epochs - 1) * share).rounded(.up)) + 1)
  }
}
