import Primitives
import SnapshotModel

extension AuthorizationPolicies {
  /// The ALLOW rules that explicitly name a guest site's trust domain, each reduced to the sources that name it.
  func rules(naming guest: PeerIdentity) -> [AuthorizationRule] {
    ([allow].compactMap(\.self) + allowAtServices).flatMap(\.rules).compactMap { rule in
      if rule.conditions.contains(where: { $0.names(guest) }) { return rule }
      var narrowed: AuthorizationRule = rule
      narrowed.sources = rule.sources.filter { $0.contains { $0.names(guest) } }
      return narrowed.sources.isEmpty ? nil : narrowed
    }
  }
}

extension AttributeTest {
  /// Whether this names the guest site. A wildcard must spell out its whole trust domain, or all but the site's name.
  fileprivate func names(_ guest: PeerIdentity) -> Bool {
    guard attribute == .principal || attribute == .trustDomain else { return false }
    let value: [UInt8] = attribute == .principal ? guest.principal : guest.trustDomain
    return any.contains { match in
      switch match {
      case .exact(let text): text == value
      case .prefix(let text): text.count >= guest.trustDomain.count && value.starts(with: text)
      case .suffix(let text): value.drop { $0 != ASCII.dot }.elementsEqual(text)
      default: false
      }
    }
  }
}

extension AccessPolicies {
  /// Whether any ALLOW rule names the guest site. If none does, all its calls are denied.
  public func name(guest: PeerIdentity) -> Bool { !requests.rules(naming: guest).isEmpty }
}
