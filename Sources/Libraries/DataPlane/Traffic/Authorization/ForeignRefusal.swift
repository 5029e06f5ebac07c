/// Why a caller of another trust domain is refused before any policy is asked.
public enum ForeignRefusal: String, Sendable {
  case notExported = "service_not_exported"
  case guestNotNamed = "guest_not_named_by_policy"

  public var words: String {
    switch self {
    case .notExported: "the service is not exported to other trust domains"
    case .guestNotNamed: "no ALLOW policy names the guest's trust domain"
    }
  }

  public var reply: LocalReply {
    LocalReply(status: 403, body: "RBAC: access denied: \(words)", flags: [], details: "rbac_access_denied_\(rawValue)")
  }
}
