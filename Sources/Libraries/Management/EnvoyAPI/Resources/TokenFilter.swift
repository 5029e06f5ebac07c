import JOSE
import Networking
import Primitives
import SnapshotModel

/// RequestAuthentication as Envoy's `jwt_authn` filter, with the keys that the node has fetched.
struct TokenFilter {
  let rules: [TokenRule]
  let keySets: [TokenRule.KeySource: JSONWebKeySet]

  private static let name = "envoy.filters.http.jwt_authn"
  private static let payloadKey = "payload"

  /// Matches a claim of the verified token, or an item of it where it is a list.
  ///
  /// - Parameter scalar: the match for claims that are numbers or booleans. Only `exact` and `present` have an effect.
  static func claim(_ path: [String], _ text: V3.StringMatcher, or scalar: ValueMatch? = nil) -> V3.MetadataMatcher {
    let values = [V3.ValueMatcher { $0.stringMatch = text }] + scalars(scalar)
    var matcher = V3.MetadataMatcher(filter: name, path: [payloadKey] + path)
    matcher.value.orMatch.valueMatchers = values + values.map { value in V3.ValueMatcher { $0.listMatch.oneOf = value } }
    return matcher
  }

  private static func scalars(_ match: ValueMatch?) -> [V3.ValueMatcher] {
    func boolean(_ flag: Bool) -> V3.ValueMatcher { V3.ValueMatcher { $0.boolMatch = flag } }
    switch match {
    case .exact(let bytes):
      if let flag = Bool(bytes.decoded) { return [boolean(flag)] }
      // Envoy keeps numbers as doubles, in which two long ids could be equal.
      guard let number = Double(bytes.decoded), abs(number) < 0x1p53, ["\(number)", "\(Int(number))"].contains(bytes.decoded)
      else { return [] }
      return [V3.ValueMatcher { $0.doubleMatch.exact = number }]
    case .present:
      var numbers = V3.ValueMatcher()
      numbers.doubleMatch.range.start = -.greatestFiniteMagnitude
      numbers.doubleMatch.range.end = .greatestFiniteMagnitude
      return [boolean(true), boolean(false), numbers]
    default: return []
    }
  }

  var filters: [V3.HttpFilter] {
    if rules.isEmpty { return [] }
    var filter = V3.JwtAuthentication()
    var providers: [V3.JwtRequirement] = []
    for (index, rule) in rules.enumerated() {
      filter.providers["origins-\(index)"] = provider(rule)
      providers.append(V3.JwtRequirement { $0.providerName = "origins-\(index)" })
    }
    var requirement = V3.RequirementRule()
    requirement.match = .everything
    requirement.requires = combined(providers)
    filter.rules = [requirement]
    filter.bypassCorsPreflight = true
    // Applications trust these headers, so clients must not be able to set them.
    let outputs = rules.flatMap { [$0.payloadField].compactMap(\.self) + $0.claimFields.map(\.name) }
    return [V3.HttpFilter("claim-headers", removing: outputs.map(\.decoded)), V3.HttpFilter(Self.name, filter.packed)]
  }

  /// Combines the providers with the same logic as `TokenAuthentication`.
  private func combined(_ providers: [V3.JwtRequirement]) -> V3.JwtRequirement {
    func optional(_ some: [V3.JwtRequirement]) -> V3.JwtRequirement {
      V3.JwtRequirement { $0.requiresAny.requirements = some + [V3.JwtRequirement { $0.allowMissing = .init() }] }
    }
    guard rules.contains(where: \.isRequired) else { return optional(providers) }
    // Policies see the payload of the last provider, so the first required rule has to come last.
    let optionalProviders: [V3.JwtRequirement] = zip(rules, providers).compactMap { rule, provider in
      rule.isRequired ? nil : optional([provider])
    }
    let requiredProviders: [V3.JwtRequirement] = zip(rules, providers).compactMap { rule, provider in
      rule.isRequired ? provider : nil
    }
    let all: [V3.JwtRequirement] = optionalProviders + requiredProviders.reversed()
    return all.count == 1 ? all[0] : V3.JwtRequirement { $0.requiresAll.requirements = all }
  }

  private func provider(_ rule: TokenRule) -> V3.JwtProvider {
    var provider = V3.JwtProvider()
    provider.issuer = rule.issuer ?? ""
    provider.audiences = rule.audiences
    provider.localJwks = V3.DataSource(inline: keys(rule.keys).decoded)
    provider.forward = rule.forwardsToken
    provider.payloadInMetadata = Self.payloadKey
    provider.normalizePayloadInMetadata.spaceDelimitedClaims = Set(rule.spaceDelimitedClaims + ["scope", "permission"]).sorted()
    provider.clearRouteCache = true
    provider.forwardPayloadHeader = rule.payloadField?.decoded ?? ""
    provider.claimToHeaders = rule.claimFields.map { field in
      V3.JwtClaimToHeader {
        $0.headerName = field.name.decoded
        $0.claimName = field.claim.joined(separator: ".")
      }
    }
    for location in rule.locations {
      switch location {
      case .query(let name): provider.fromParams.append(name.decoded)
      case .cookie(let name): provider.fromCookies.append(name.decoded)
      case .header(let name, let prefix):
        var header = V3.JwtHeader()
        header.name = name.decoded
        header.valuePrefix = prefix.decoded
        provider.fromHeaders.append(header)
      }
    }
    return provider
  }

  private func keys(_ source: TokenRule.KeySource) -> [UInt8] {
    if case .inline(let text) = source { return text }
    let fetched = keySets[source].flatMap { try? JSONValue(parsing: $0.bundle, limits: JSONWebKeySet.limits) }
    // Drop symmetric keys, since anybody who can fetch the JWKS could sign with them.
    let keys = (fetched?["keys"]?.array ?? []).filter { $0["kty"]?.string != "oct" }.map(Self.inURLAlphabet)
    return JSONValue.object(["keys": .array(keys.isEmpty ? [Self.unusableKey] : keys)]).text
  }

  /// Converts a JWK to base64url. The node accepts standard Base64 too, but Envoy would reject the whole listener.
  private static func inURLAlphabet(_ key: JSONValue) -> JSONValue {
    guard case .object(var members) = key else { return key }
    for name in ["n", "e", "x", "y"] {
      if let number = members[name]?.string.flatMap(Base64.decode(anyForm:)) {
        members[name] = .string(Base64.encode(number, .url))
      }
    }
    return .object(members)
  }

  /// Envoy rejects an empty key set. This public key is a hash, so nobody has its private key and every token fails.
  private static var unusableKey: JSONValue {
    let key: String = Base64.encode(SHA256.hash(Array("no key set".utf8)), .url)
    return .object(["kty": .string("OKP"), "crv": .string("Ed25519"), "x": .string(key)])
  }
}

extension V3.MetadataMatcher {
  init(filter: String, path: [String]) {
    self.init()
    self.filter = filter
    self.path = path.map { key in V3.PathSegment { $0.key = key } }
  }
}

extension V3.HttpFilter {
  init(_ name: String, removing headers: [String], fromResponses: [String] = []) {
    var filter = V3.HeaderMutationFilter()
    filter.mutations.requestMutations = headers.map { header in V3.HeaderMutation { $0.remove = header } }
    filter.mutations.responseMutations = fromResponses.map { header in V3.HeaderMutation { $0.remove = header } }
    self.init(name, filter.packed)
  }
}
