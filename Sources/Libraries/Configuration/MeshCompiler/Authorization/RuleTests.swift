import MeshObjects
import Primitives
import SnapshotModel

/// Compiles the fields of an authorization rule into conditions on a call.
struct RuleTests {
  /// The policy's namespace.
  let namespace: String
  let trustDomains: TrustDomainNames

  enum Test {
    case test(AttributeTest)
    /// This proxy does not support the attribute.
    case unknown
  }

  func tests(_ source: AuthorizationPolicy.Source) -> [Test] {
    [
      test(.principal, source.principals), test(.requestPrincipal, source.requestPrincipals),
      test(.namespace, source.namespaces), test(.serviceAccount, source.serviceAccounts),
      test(.trustDomain, source.trustDomains), test(.sourceAddress, source.ipBlocks),
      test(.remoteAddress, source.remoteIPBlocks),
    ].compactMap { $0 }
  }

  func tests(_ operation: AuthorizationPolicy.Operation) -> [Test] {
    [
      test(.host, operation.hosts), test(.destinationPort, operation.ports), test(.method, operation.methods),
      test(.path, operation.paths),
    ].compactMap { $0 }
  }

  func test(_ condition: AuthorizationPolicy.Condition) -> Test {
    guard let attribute = attribute(condition.key) else { return .unknown }
    return test(attribute, condition.values) ?? .unknown
  }

  private func test(_ attribute: CallAttribute, _ values: AuthorizationPolicy.Values) -> Test? {
    if values.isEmpty { return nil }
    let any = matches(values.any, attribute)
    let none = matches(values.none, attribute)
    guard let any, let none else { return .unknown }
    return .test(AttributeTest(attribute, any: any, none: none))
  }

  private func attribute(_ key: String) -> CallAttribute? {
    switch key {
    case "source.ip": return .sourceAddress
    case "remote.ip": return .remoteAddress
    case "source.namespace": return .namespace
    case "source.serviceAccount": return .serviceAccount
    case "source.principal": return .principal
    case "source.trustDomain": return .trustDomain
    case "request.auth.principal": return .requestPrincipal
    case "request.auth.audiences": return .audiences
    case "request.auth.presenter": return .presenter
    case "destination.ip": return .destinationAddress
    case "destination.port": return .destinationPort
    case "connection.sni": return .serverName
    default: break
    }
    if let names = names(in: key, after: "request.auth.claims") { return .claim(names) }
    guard let name = names(in: key, after: "request.headers")?.first else { return nil }
    switch name.lowercased() {
    case ":authority", "host": return .host
    case ":method": return .method
    case ":path": return .target
    case let lower: return lower.hasPrefix(":") ? nil : .header(Array(lower.utf8))
    }
  }

  /// Parses the bracketed names that follow `prefix` in a condition key, as in `prefix[a][b]`.
  private func names(in key: String, after prefix: String) -> [String]? {
    guard key.hasPrefix(prefix), key.hasSuffix("]") else { return nil }
    let inner = key.dropFirst(prefix.count)
    guard inner.hasPrefix("[") else { return nil }
    return inner.dropFirst().dropLast().split(separator: "][", omittingEmptySubsequences: false).map(String.init)
  }

  /// nil when a value cannot be read.
  private func matches(_ values: [String], _ attribute: CallAttribute) -> [ValueMatch]? {
    var matches: [ValueMatch] = []
    for value in values {
      switch attribute {
      case .principal: matches += trustDomains.principals(value).map(Self.text)
      case .trustDomain: matches += trustDomains.domains(value).map(Self.text)
      case .namespace: matches.append(Self.parts(value))
      case .serviceAccount:
        matches.append(.exact(Array((value.utf8.contains(ASCII.slash) ? value : "\(namespace)/\(value)").utf8)))
      case .sourceAddress, .remoteAddress, .destinationAddress:
        guard let block = AddressBlock(value) else { return nil }
        matches.append(.block(block))
      case .destinationPort:
        guard let port = UInt16(value) else { return nil }
        matches.append(.ports(port...port))
      // `*.example.com:*` has a wildcard at both ends, which `text` does not support.
      case .host where value.hasPrefix("*") && value.hasSuffix(":*"):
        matches.append(.parts([[], Array(value.lowercased().utf8.dropFirst().dropLast()), []]))
      case .host, .serverName: matches.append(Self.text(value.lowercased()))
      case .path: matches.append(PathTemplate(value).map(ValueMatch.template) ?? Self.text(value))
      case .method, .target, .header, .requestPrincipal, .audiences, .presenter, .claim: matches.append(Self.text(value))
      }
    }
    return matches
  }

  /// Compiles a string match that may have one `*` wildcard, at the start or the end.
  static func text(_ value: String) -> ValueMatch {
    let bytes = Array(value.utf8)
    if bytes == [ASCII.asterisk] { return .present }
    if bytes.first == ASCII.asterisk { return .suffix(Array(bytes.dropFirst())) }
    if bytes.last == ASCII.asterisk { return .prefix(Array(bytes.dropLast())) }
    return .exact(bytes)
  }

  /// Compiles a string match that may have a `*` wildcard at any position.
  private static func parts(_ value: String) -> ValueMatch {
    let parts = value.utf8.split(separator: ASCII.asterisk, omittingEmptySubsequences: false).map(Array.init)
    if parts.count == 1 { return .exact(parts[0]) }
    return parts.allSatisfy(\.isEmpty) ? .present : .parts(parts)
  }
}

extension PathTemplate {
  /// Returns nil if `text` contains no path template operators.
  init?(_ text: String) {
    guard text.contains("{*}") || text.contains("{**}") else { return nil }
    let halves = text.split(separator: "{**}", maxSplits: 1, omittingEmptySubsequences: false)
    var parts: [Part] = []
    for (number, piece) in halves[0].split(separator: "{*}", omittingEmptySubsequences: false).enumerated() {
      if number > 0 { parts.append(.segment) }
      if !piece.isEmpty { parts.append(.text(Array(piece.utf8))) }
    }
    self.init(parts: parts, tail: halves.count > 1 ? Array(halves[1].utf8) : nil)
  }
}
