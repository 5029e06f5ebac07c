import MeshObjects
import Primitives
import SnapshotModel

extension TokenRule {
  /// - Parameter isOfTeam: whether the policy is in a team's namespace. Its keys are fetched under the team's DestinationRules, so
  ///   they are not shared with other namespaces.
  init(_ rule: RequestAuthentication.Rule, from origin: AuthorizationRule.Origin, isOfTeam: Bool) {
    let written: [Location] =
      rule.fromHeaders.map { .header(name: Array($0.name.lowercased().utf8), prefix: Array($0.prefix.utf8)) }
      + rule.fromParams.map { .query(Array($0.utf8)) } + rule.fromCookies.map { .cookie(Array($0.utf8)) }
    let server = try? HTTPURL(parsing: rule.jwksURI ?? rule.issuer ?? "")
    let isShort = server.map { !($0.isAddress || $0.host.contains(".") || $0.host == "localhost") } ?? false
    let namespace: String? = isShort || isOfTeam ? origin.namespace : nil
    let keys: KeySource =
      if let jwks = rule.jwks {
        .inline(Array(jwks.utf8))
      } else if let url = rule.jwksURI {
        .url(url, namespace: namespace)
      } else {
        .discovery(issuer: rule.issuer ?? "", namespace: namespace)
      }
    self.init(
      issuer: rule.issuer, audiences: rule.audiences, keys: keys, fetchTime: rule.timeout,
      locations: written.isEmpty ? Self.defaultLocations : written, forwardsToken: rule.forwardsOriginalToken,
      payloadField: rule.outputPayloadToHeader.map { Array($0.utf8) },
      claimFields: rule.outputClaims.map {
        ClaimField(
          name: Array($0.header.utf8), claim: $0.claim.split(separator: ".", omittingEmptySubsequences: false).map(String.init))
      },
      isRequired: rule.isRequired, spaceDelimitedClaims: rule.spaceDelimitedClaims, origin: origin)
  }
}
