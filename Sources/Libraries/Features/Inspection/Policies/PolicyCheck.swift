import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Evaluates policies against recorded calls, by the same rules as for live calls.
///
/// A record lacks some attributes that a rule may test: headers, tokens, addresses and the variable segments of a path. So the
/// policies are evaluated twice, once assuming that every missing attribute favours the call, and once assuming that none does.
/// If both results agree, the answer is certain. Otherwise the answer is `open`.
public struct PolicyCheck {
  public enum Answer: Hashable, Sendable {
    case allowed
    /// Names the denying policy, or the rule that came closest to allowing the call.
    case refused(by: String)
    /// The result depends on attributes that the record lacks.
    case open(because: String)
  }

  private let access: AccessPolicies

  public init(_ access: AccessPolicies) { self.access = access }

  /// Judges a call that may reach any of several workloads, each with its policies.
  public static func answer(to call: RecordedCall, by all: [AccessPolicies]) -> Answer {
    let answers = all.map { PolicyCheck($0).answer(to: call) }
    guard let first = answers.first else { return .allowed }
    return answers.allSatisfy { $0 == first } ? first : .open(because: "it depends on the Gateway whose route it takes")
  }

  /// The rule that admits a connection, where one does.
  public static func rule(admitting call: RecordedCall, among all: [AccessPolicies]) -> String? {
    let peer = (try? SPIFFEID(parsing: call.caller)).map { PeerIdentity($0) }
    let facts = PolicyAttributes(
      peer: peer, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: call.port)
    return all.lazy.map { Authorizer($0.connections).decide(facts, nil as RecordedRequest?) }.first(where: \.isAllowed)?.rule?
      .place
  }

  public func answer(to call: RecordedCall) -> Answer {
    let isRequest = call.isRequest
    let peer = (try? SPIFFEID(parsing: call.caller)).map { PeerIdentity($0) }
    if peer == nil, !call.isGateway, access.mutualTLS.holds(forPort: call.port) {
      return .refused(by: "PeerAuthentication: the caller has no identity of the mesh")
    }
    if isRequest, access.tokens.contains(where: \.isRequired) {
      return .open(because: "a RequestAuthentication demands a token")
    }
    let policies = isRequest ? access.requests : access.connections
    if policies.isEmpty { return .allowed }
    let facts = PolicyAttributes(
      peer: peer, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: call.port)
    let request = isRequest ? RecordedRequest(call) : nil
    let unknown = UnknownAttributes(call: call)
    let optimistic = Authorizer(policies.known(but: unknown.contains, isWide: true))
    let decision = optimistic.decide(facts, request)
    if !decision.isAllowed {
      if let rule = decision.rule { return .refused(by: "\(rule.place) denies it") }
      return .refused(by: optimistic.nearestRules(facts, request).first?.sentence ?? "its ALLOW policies have no rule")
    }
    if case .ask(_, let rule) = Authorizer(policies).external(facts, request) {
      return .open(because: "\(rule.place) has an external authorizer asked")
    }
    let pessimistic = Authorizer(policies.known(but: unknown.contains, isWide: false)).decide(facts, request)
    if pessimistic.isAllowed { return .allowed }
    let names = unknown.asked(by: policies).map(\.words)
    return .open(because: "it depends on \(names.prefix(TrafficLimits.conditionValuesMax).joined(separator: ", "))")
  }
}

/// The attributes of a call that the record lacks.
private struct UnknownAttributes {
  let call: RecordedCall

  func contains(_ test: AttributeTest) -> Bool {
    switch test.attribute {
    case .principal, .trustDomain, .namespace, .serviceAccount, .destinationPort: false
    case .path: call.path.isEmpty || isOpen(test.any) || isOpen(test.none)
    case .method: call.method.isEmpty
    case .host: call.host.isEmpty
    case .sourceAddress, .remoteAddress, .destinationAddress, .serverName, .target, .header, .requestPrincipal, .audiences,
      .presenter, .claim:
      true
    }
  }

  /// Whether matching these values depends on the variable path segments that the record omits.
  private func isOpen(_ values: [ValueMatch]) -> Bool {
    let path = Array(call.path.utf8)
    return !values.contains { $0.matches(path.span) } && values.contains { $0.dependsOnValue(in: path) }
  }

  func asked(by policies: AuthorizationPolicies) -> [CallAttribute] {
    let lists = [policies.deny, policies.allow].compactMap { $0 } + policies.allowAtServices
    let rules = lists.flatMap(\.rules)
    let tests = rules.flatMap { $0.sources.flatMap(\.self) + $0.operations.flatMap(\.self) + $0.conditions }
    var names: [CallAttribute] = []
    for test in tests where contains(test) && !names.contains(test.attribute) { names.append(test.attribute) }
    return names
  }
}

extension ValueMatch {
  /// Whether this may match some, but not all, of the paths that a recorded path with a placeholder stands for.
  fileprivate func dependsOnValue(in path: [UInt8]) -> Bool {
    guard let mark = path.firstIndex(of: ASCII.leftBrace) else { return false }
    func reaches(_ text: [UInt8]) -> Bool { text.count > mark && text.starts(with: path[..<mark]) }
    return switch self {
    case .exact(let text), .prefix(let text): reaches(text)
    case .suffix(let text): path.last == ASCII.rightBrace && !text.contains(ASCII.slash)
    case .template(let template): if case .text(let text)? = template.parts.first { reaches(text) } else { false }
    case .present, .parts, .block, .ports: false
    }
  }
}

/// A request as the record has it.
private struct RecordedRequest: RequestView {
  private var bytes: [UInt8] = []
  private(set) var methodName = 0..<0
  private(set) var path = 0..<0
  private(set) var authority = 0..<0
  private(set) var host = 0..<0
  let port: UInt16? = nil
  let query: Range<Int>? = nil
  var target: Range<Int> { path }

  init(_ call: RecordedCall) {
    methodName = append(call.method)
    // `{**}` stands for more than one segment.
    path = append(call.path.hasSuffix("{**}") ? "\(call.path)/-" : call.path)
    authority = append(call.host)
    let colon = bytes[authority].lastIndex(of: ASCII.colon)
    let isPort = colon.map { !bytes[$0..<authority.upperBound].contains(ASCII.rightBracket) } ?? false
    host = authority.lowerBound..<(isPort ? colon ?? authority.upperBound : authority.upperBound)
  }

  private mutating func append(_ text: String) -> Range<Int> {
    let start = bytes.count
    bytes += text.utf8
    return start..<bytes.count
  }

  func withBytes<Result>(_ body: (Span<UInt8>) -> Result) -> Result { body(bytes.span) }
  func nextHeader(named name: [UInt8], from cursor: inout Int) -> Range<Int>? { nil }
}
