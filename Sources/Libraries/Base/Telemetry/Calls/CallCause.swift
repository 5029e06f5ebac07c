/// What the proxy saw of a call that did not simply succeed. Nodes tell each other the numbers, so new cases go to the end.
public enum CallCause: UInt8, CaseIterable, Sendable {
  /// The application has answered with the status itself.
  case application = 1
  case injected, missingDestination, noRoute, noEndpoint, overflow, timeout, dns, overload, endedByNode
  /// Connecting has failed, and the node that reports it does not say how.
  case connect
  case connectionRefused, connectTimeout, noRouteToHost, noLocalPort
  case noOwnCertificate, certificateExpired, certificateForOtherName, certificateUntrusted, refusedByPeer, notTLS, otherTLS
  /// These happen before the head of the response.
  case closed, reset, invalidResponse
  /// These happen after it.
  case brokenOff, stalled
  /// These concern the connection between two nodes.
  case nodeUnreachable, nodeLost
  /// A policy, a limit or the lack of a route has kept the call from the application.
  case refusedByMesh
  case callerLeft
  /// The caller left before it had sent its whole request.
  case unfinishedUpload
  /// A configured `idleTimeout` has ended the connection.
  case idleTimeout
  /// The request spent most of its time before its last attempt: in an injected delay, a queue or earlier attempts.
  case heldByNode

  /// Whether the call has failed on the way between two nodes.
  public var isOfNetwork: Bool { self == .nodeUnreachable || self == .nodeLost }

  /// Whether the call has reached the application, which may have acted on it.
  public var isOfApplication: Bool {
    [.application, .timeout, .callerLeft, .stalled, .closed, .reset, .brokenOff, .invalidResponse].contains(self)
  }

  /// Whether no connection came about.
  public var isOfConnecting: Bool {
    (Self.connect.rawValue...Self.otherTLS.rawValue).contains(rawValue) || self == .nodeUnreachable
  }
}

extension CallCause: Codable {
  /// A later version may have further causes.
  public init(from decoder: any Decoder) throws {
    self = CallCause(rawValue: try decoder.singleValueContainer().decode(UInt8.self)) ?? .endedByNode
  }
}
