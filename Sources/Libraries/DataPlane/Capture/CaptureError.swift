import Networking

/// Why traffic cannot be captured, with the remedy.
public struct CaptureError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String

  public init(_ description: String) { self.description = description }

  init(_ operation: String, code: Int32) { description = "cannot \(operation): \(SystemError.text(code))" }
}
