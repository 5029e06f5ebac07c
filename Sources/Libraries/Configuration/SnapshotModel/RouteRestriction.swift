/// The kind of access control that a route amounts to if it answers every request with an error.
public enum RouteRestriction: Sendable {
  /// The answer says that the client may not have the path.
  case denial
  /// Another error, which an operator may have written to hide the path.
  case concealment

  public init?(answering status: Int) {
    guard status >= 400 else { return nil }
    self = status == 401 || status == 403 ? .denial : .concealment
  }

  /// An abort that imitates an outage, a timeout or an overload is fault injection, and restricts nothing.
  public init?(aborting abort: FaultPolicy.Abort) {
    switch abort {
    case .http(408), .http(429), .http(500...): return nil
    case .http(let status): self.init(answering: Int(status))
    case .grpc(Self.permissionDenied), .grpc(Self.unauthenticated): self = .denial
    case .grpc(Self.notFound), .grpc(Self.unimplemented): self = .concealment
    case .grpc: return nil
    }
  }

  private static let notFound: UInt8 = 5
  private static let permissionDenied: UInt8 = 7
  private static let unimplemented: UInt8 = 12
  private static let unauthenticated: UInt8 = 16
}
