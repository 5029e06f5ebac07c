/// The error sent between nodes: a machine-readable code, a message, and whether a retry may help.
///
/// Any other error that a remote actor throws arrives as `internal`, with only its type's name. There are two exceptions, which
/// arrive unchanged: the `errorTypes` of a `MeshActor`, and the `Codable` errors of an actor that is not a `MeshActor`.
public struct MeshError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
  public enum Code: UInt8, CaseIterable, Sendable, Codable {
    /// An error with no more specific code, or a code from a newer version.
    case `internal` = 0
    /// No link to the node, or the link ended before the reply.
    case nodeUnreachable = 1
    /// The deadline passed; the call may or may not have run.
    case timeout = 2
    /// The caller's task was cancelled.
    case cancelled = 3
    /// A bounded queue was full.
    case overloaded = 4
    /// No actor of that name on the node.
    case unknownActor = 5
    /// The recipient's type has no such target; the peer may run another version.
    case unknownTarget = 6
    /// Arguments or a result that could not be decoded.
    case badArguments = 7
    /// The caller's identity may not do this.
    case unauthorized = 8
    /// The request carries a role epoch that has been superseded.
    case staleEpoch = 9
    /// The recipient does not hold the role that the call needs.
    case notHolder = 10
    /// The state changed since the caller read it.
    case conflict = 11
    /// The request itself is wrong; the message says where.
    case invalid = 12
    /// Too few voters answered.
    case noQuorum = 13
    /// The recipient cannot serve now: starting, draining or closed.
    case unavailable = 14
    /// The actor or call does not exist.
    case notFound = 15
    /// The message is larger than a call may be.
    case tooLarge = 16
  }

  public var code: Code
  public var message: String
  /// True when the same call may succeed later, or elsewhere, without a change by the caller.
  public var retryable: Bool { didSet { isOfOwnCall = false } }
  /// Whether the library has thrown this about a call that this process made.
  private var isOfOwnCall: Bool = false

  private enum CodingKeys: String, CodingKey { case code, message, retryable }

  public init(_ code: Code, _ message: String, retryable: Bool? = nil) {
    self.code = code
    self.message = message
    self.retryable = retryable ?? Self.isRetryable(code)
  }

  /// The wire form of any error: itself, or `internal` with the type's name.
  package init(wrapping error: any Error) {
    switch error {
    case let error as MeshError: self = error
    case is CancellationError: self.init(.cancelled, "the call was cancelled")
    default: self.init(.internal, "\(type(of: error))")
    }
  }

  /// Marks an error that the library throws to a caller.
  var ofOwnCall: MeshError {
    var error = self
    error.isOfOwnCall = true
    return error
  }

  /// Returns the error to send to the remote caller of `function`, which has thrown this error.
  ///
  /// The error may come from a nested remote call that the function made. Passed on unchanged, a code such as `nodeUnreachable`
  /// would seem to describe the outer call, and the caller might retry a function that has already run. So an error from a
  /// nested call is never retryable, and the library's own failure codes become `internal`.
  func asThrown(by function: String) -> MeshError {
    guard isOfOwnCall else { return self }
    switch code {
    case .nodeUnreachable, .timeout, .cancelled, .overloaded, .unknownActor, .unknownTarget, .badArguments, .unavailable,
      .tooLarge:
      return MeshError(.internal, "a call that \(function) made failed with \(code): \(message)")
    case .internal, .unauthorized, .staleEpoch, .notHolder, .conflict, .invalid, .noQuorum, .notFound:
      return MeshError(code, message, retryable: false)
    }
  }

  public static func == (a: MeshError, b: MeshError) -> Bool {
    a.code == b.code && a.message == b.message && a.retryable == b.retryable
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(code)
    hasher.combine(message)
  }

  private static func isRetryable(_ code: Code) -> Bool {
    switch code {
    case .nodeUnreachable, .timeout, .overloaded, .notHolder, .noQuorum, .unavailable, .staleEpoch: true
    default: false
    }
  }

  public var description: String { code == .internal ? "internal error: \(message)" : message }
}
