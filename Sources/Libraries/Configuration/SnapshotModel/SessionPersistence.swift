/// Sticky session settings (Gateway API, `sessionPersistence`). This is a class so that it costs routes without session
/// persistence only one pointer.
public final class SessionPersistence: Sendable {
  /// What carries a session from request to request.
  public enum Carrier: Sendable, Hashable {
    case cookie(path: String)
    /// The proxy sends the session in a response header, and clients return it in a request header of the same name.
    case header
  }
  /// The name of the cookie, or the lower-case name of the header.
  public let name: [UInt8]
  public let carrier: Carrier
  /// How long a session lasts at most, in whole seconds.
  public let absoluteTimeout: Duration?
  /// How long it lasts without a request, in whole seconds.
  public let idleTimeout: Duration?
  /// Whether the cookie outlives the browser, for as long as the session lasts.
  public let isPermanent: Bool

  public init(
    name: [UInt8], carrier: Carrier, absoluteTimeout: Duration? = nil, idleTimeout: Duration? = nil, isPermanent: Bool = false
  ) {
    self.name = name
    self.carrier = carrier
    self.absoluteTimeout = absoluteTimeout
    self.idleTimeout = idleTimeout
    self.isPermanent = isPermanent
  }
}
