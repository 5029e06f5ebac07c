import AdminProtocol
import MeshActors
import Primitives
import Sites

/// Translates the short names of callers at other sites.
struct CallerPrincipals {
  let snapshots: SnapshotPublisher
  let otherSites: any OtherSites

  /// The principal of a caller that is written `cart@west` or `shop/cart@west`, as the commands print it. Other texts stay.
  func principal(of text: String, in namespace: String) async throws(AdminFailure) -> String {
    let parts: [Substring] = text.split(separator: "@")
    guard parts.count == 2, case let names = parts[0].split(separator: "/"), let account = names.last, names.count <= 2 else {
      return text
    }
    let known: String? = otherSites.served.first { $0.record.name.string == parts[1] }?.record.trustDomain
    let domain: String = known ?? String(parts[1])
    if known == nil, await snapshots.trustedDomains?.isForeign(domain) != true {
      throw AdminFailure.unknownSite(parts[1])
    }
    return "\(domain)/ns/\(names.count == 2 ? String(names[0]) : namespace)/sa/\(account)"
  }
}
