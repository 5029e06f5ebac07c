import Primitives
import Telemetry

/// The AuthorizationPolicies that admit the calls of a record, and no others.
public struct PolicySuggestion: Hashable, Sendable {
  /// The suggested policy for all workloads that one selector matches.
  public struct Policy: Hashable, Sendable, Codable {
    public var namespace: String
    public var name: String
    public var selector: [String: String]
    public var rules: [Rule]
    /// The declared ports. Set only if a rule applies to all other ports.
    public var declaredPorts: [UInt16]?
  }

  public struct Rule: Hashable, Sendable, Codable {
    /// SPIFFE IDs without the scheme. An empty list stands for callers without an identity.
    public var principals: [String]
    /// Empty: any.
    public var operations: [Operation]
    /// The number of calls that the rule covers, and the time of the last one in milliseconds since 1970.
    public var calls: UInt64
    public var last: UInt64
  }

  public struct Operation: Hashable, Sendable, Codable {
    /// 0 stands for the undeclared ports, whose numbers may differ next time.
    public var port: UInt16
    /// Empty: any.
    public var methods: [String] = []
    public var paths: [String] = []
  }

  public private(set) var policies: [Policy] = []
  /// The workloads that no label can select on their own, with the number of calls to each.
  public private(set) var unselectable: [String: UInt64] = [:]
  /// Calls at gateways: their clients have no identity that a policy could ask for.
  public private(set) var callsAtGateways: UInt64 = 0

  /// - Parameters:
  ///   - calls: the calls of the whole mesh. Calls that a policy has refused are left out.
  ///   - declaredPorts: by `namespace/workload`.
  ///   - selector: the label by which a workload is found.
  ///   - isAmongMembers: whether the caller and the called workload are members of one service.
  public init(
    _ calls: [RecordedCall], declaredPorts: [String: [UInt16]] = [:], selector: (RecordedCall) -> [String: String]?,
    isAmongMembers: (RecordedCall) -> Bool = { _ in false }
  ) {
    var groups: [Target: [RecordedCall]] = [:]
    for call in calls where call.count > call.refused {
      if call.isGateway {
        callsAtGateways &+= call.count
      } else if let labels = selector(call), let label = labels.first {
        groups[Target(namespace: call.namespace, label: label.key, value: label.value), default: []].append(call)
      } else {
        unselectable["\(call.namespace)/\(call.workload)", default: 0] &+= call.count
      }
    }
    policies = groups.sorted { $0.key < $1.key }.map { target, calls in
      var calls = calls
      let declared = Set(calls.flatMap { declaredPorts["\($0.namespace)/\($0.workload)"] ?? [] })
      // Port 0 stands for all undeclared TCP ports; see `Operation.port`.
      let atUndeclaredPorts = calls.indices.filter {
        !declared.isEmpty && !calls[$0].isRequest && !declared.contains(calls[$0].port)
      }
      for index in atUndeclaredPorts { calls[index].port = 0 }
      return Policy(
        namespace: target.namespace, name: "\(Self.objectName(target.value))-callers", selector: [target.label: target.value],
        rules: Self.rules(calls.filter { !isAmongMembers($0) }) + Self.rules(ofMembers: calls.filter(isAmongMembers)),
        declaredPorts: atUndeclaredPorts.isEmpty ? nil : declared.sorted())
    }
  }

  private struct Target: Hashable, Comparable {
    var namespace: String
    var label: String
    var value: String
    static func < (a: Target, b: Target) -> Bool { (a.namespace, a.value, a.label) < (b.namespace, b.value, b.label) }
  }

  /// Derives an object name from a label value, which may contain characters that are invalid in names.
  static func objectName(_ value: String) -> String {
    let bytes = value.utf8.map { ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) ? ASCII.lowercased($0) : ASCII.hyphen }
    return String(decoding: bytes.prefix(50), as: UTF8.self)
  }

  // MARK: Rules

  /// A rule that admits every call among a service's own members, on any port. The record of normal operation lacks the calls that
  /// they make for elections and recovery.
  private static func rules(ofMembers calls: [RecordedCall]) -> [Rule] {
    guard let last = calls.map(\.last).max() else { return [] }
    return [
      Rule(
        principals: Set(calls.map { $0.caller.replacing("spiffe://", with: "", maxReplacements: 1) }).sorted(),
        operations: [],
        calls: calls.reduce(0) { $0 &+ $1.count &- $1.refused }, last: last)
    ]
  }

  /// Callers with the same operations share a rule, except those without an identity. TCP connections get separate rules, since a
  /// rule with HTTP conditions admits none.
  private static func rules(_ calls: [RecordedCall]) -> [Rule] {
    struct Side: Hashable {
      var caller: String
      var isRequest: Bool
    }
    struct RuleKey: Hashable {
      var operations: [Operation]
      var hasIdentity: Bool
    }
    var rules: [RuleKey: Rule] = [:]
    for (side, calls) in Dictionary(grouping: calls, by: { Side(caller: $0.caller, isRequest: $0.isRequest) }) {
      let key = RuleKey(operations: operations(calls), hasIdentity: !side.caller.isEmpty)
      var rule = rules[key] ?? Rule(principals: [], operations: key.operations, calls: 0, last: 0)
      if key.hasIdentity { rule.principals.append(side.caller.replacing("spiffe://", with: "", maxReplacements: 1)) }
      for call in calls {
        rule.calls &+= call.count - call.refused
        rule.last = max(rule.last, call.last)
      }
      rules[key] = rule
    }
    return rules.values.map { rule in
      var rule = rule
      rule.principals.sort()
      return rule
    }.sorted { a, b in a.calls != b.calls ? a.calls > b.calls : a.order.lexicographicallyPrecedes(b.order) }
  }

  /// One operation for each port and set of methods, with its paths. An empty method or path stands for any.
  private static func operations(_ calls: [RecordedCall]) -> [Operation] {
    var methodsByPortAndPath: [UInt16: [String: Set<String>]] = [:]
    for call in calls { methodsByPortAndPath[call.port, default: [:]][pattern(call.path), default: []].insert(call.method) }
    var operations: [Operation] = []
    for (port, paths) in methodsByPortAndPath {
      // An entry for any method, or for any path, covers the narrower entries.
      let needed = paths.filter { path, methods in
        !paths.contains { otherPath, otherMethods in
          guard otherPath != path, covers(otherPath, path) else { return false }
          return otherMethods.contains("") || otherMethods.isSuperset(of: methods)
        }
      }
      for (methods, paths) in Dictionary(grouping: needed, by: { $0.value.contains("") ? [] : $0.value.sorted() }) {
        let names = paths.map(\.key).sorted()
        operations.append(Operation(port: port, methods: methods, paths: names.contains("") ? [] : names))
      }
    }
    return operations.sorted { a, b in
      a.port != b.port ? a.port < b.port : (a.methods + ["/"] + a.paths).lexicographicallyPrecedes(b.methods + ["/"] + b.paths)
    }
  }

  /// Policies cannot match the ending of a value, and templates have no empty segment but the last. For such a path only its
  /// prefix can be written.
  private static func pattern(_ path: String) -> String {
    guard path.contains("{") else { return path }
    let segments = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst().map { segment in
      segment.hasPrefix("{*}") ? "{*}" : segment
    }
    guard let gap = segments.dropLast().firstIndex(of: "") else { return "/" + segments.joined(separator: "/") }
    return "/" + (segments[..<gap] + ["{**}"]).joined(separator: "/")
  }

  private static func covers(_ pattern: String, _ path: String) -> Bool {
    if pattern.isEmpty { return true }
    guard pattern.contains("{") else { return false }
    let parts = pattern.split(separator: "/", omittingEmptySubsequences: false)
    let others = path.split(separator: "/", omittingEmptySubsequences: false)
    for (index, part) in parts.enumerated() {
      if part == "{**}" { return others.count > index }
      guard others.indices.contains(index) else { return false }
      let fitsWildcard = part == "{*}" && !others[index].isEmpty && others[index] != "{**}"
      guard part == others[index] || fitsWildcard else {
        return false
      }
    }
    return parts.count == others.count
  }
}

extension PolicySuggestion.Rule {
  fileprivate var order: [String] { principals + operations.flatMap { ["\($0.port)"] + $0.methods + $0.paths } }
}
