/// Why a call did not succeed, as the proxy saw it. Nodes exchange the raw values, so add new cases at the end.
public enum CallCause: UInt8, CaseIterable, Sendable {
  /// The application has answered with the status itself.
  case application = 1
  case injected, missingDestination, noRoute, noEndpoint, overflow, timeout, dns, overload, endedByNode
  /// Connecting has failed, and the node that reports it does not say how.
  case connect
  case connectionRefused, connectTimeout, noRouteToHost, noLocalPort
  case noOwnCertificate, certificateExpired, certificateForOtherName, certificateUntrusted, refusedByPeer, notTLS, otherTLS
  /// The connection was closed or reset, or the response was invalid, before the response headers were complete.
  case closed, reset, invalidResponse
  /// These failures happen after the response head.
  case brokenOff, stalled
  /// The destination node was unreachable, or the connection to it was lost.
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

  /// Whether the call failed on the network between two nodes.
  public var isOfNetwork: Bool { self == .nodeUnreachable || self == .nodeLost }

  /// Whether the call has reached the application, which may have acted on it.
  public var isOfApplication: Bool {
    [.application, .timeout, .callerLeft, .stalled, .closed, .reset, .brokenOff, .invalidResponse].contains(self)
  }

  /// Whether the call failed because no connection could be established.
  public var isOfConnecting: Bool {
    (Self.connect.rawValue...Self.otherTLS.rawValue).contains(rawValue) || self == .nodeUnreachable
  }
}

extension CallCause: Codable {
  /// Tolerates unknown causes from newer versions.
  public init(from decoder: any Decoder) throws {
    self = CallCause(rawValue: try decoder.singleValueContainer().decode(UInt8.self)) ?? .endedByNode
  }
}
