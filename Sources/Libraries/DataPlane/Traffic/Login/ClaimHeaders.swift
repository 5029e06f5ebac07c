import Primitives
import SnapshotModel

extension OpenIDLogin {
  /// The headers that tell the application about the user. A list has commas between its items, in which `%` and `,` are escaped.
  public func headers(for claims: VerifiedClaims) -> [(name: String?, value: String)] {
    claimHeaders.compactMap { rule in
      if rule.claim == "email", claims.claims.hasUnverifiedAddress { return nil }
      guard let value = claims.claims.claim(at: rule.claim.split(separator: ".").map(String.init)[...]) else { return nil }
      let items: [String]? = value.array?.compactMap(\.scalarText).map { item in
        item.unicodeScalars.map { scalar -> String in
          switch scalar {
          case "%": "%25"
          case ",": "%2C"
          default: String(scalar)
          }
        }.joined()
      }
      return (items?.joined(separator: ",") ?? value.scalarText).map { (rule.header, $0) }
    }
  }
}

extension JSONValue {
  /// Whether the claims mark the email as unverified. Some providers never send `email_verified`, so its absence does not count.
  var hasUnverifiedAddress: Bool { self["email_verified"].map { $0.scalarText?.lowercased() != "true" } ?? false }
}
