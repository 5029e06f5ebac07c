import Primitives
import SnapshotModel

extension AuthorizationPolicies {
  /// The ALLOW rules that name a guest's trust domain, each narrowed to the sources that do.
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
  /// A wildcard counts where it spells the whole domain, or all but the guest's name.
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
  /// False where no call of the guest can pass.
  public func name(guest: PeerIdentity) -> Bool { !requests.rules(naming: guest).isEmpty }
}
