import Primitives

/// The AuthorizationPolicy that `policy allow` keeps for one application: a rule with its callers for each set of ports.
///
/// It works on the object's JSON, so that rules and labels which people have added stay as they are.
public struct CallerPolicy: Sendable {
  private var object: [String: JSONValue]
  private var spec: [String: JSONValue]
  private var rules: [JSONValue]

  public static func name(for application: String?) -> String {
    "allow-\(application.map(PolicySuggestion.objectName) ?? "everywhere")"
  }

  /// A policy without rules, which admits nobody.
  ///
  /// - Parameter label: nil for all workloads of the namespace.
  public init(namespace: String, selecting label: (key: String, value: String)?) {
    object = [
      "apiVersion": .string("security.istio.io/v1"), "kind": .string("AuthorizationPolicy"),
      "metadata": .object(["name": .string(Self.name(for: label?.value)), "namespace": .string(namespace)]),
    ]
    spec = ["action": .string("ALLOW")]
    spec["selector"] = label.map { .object(["matchLabels": .object([$0.key: .string($0.value)])]) }
    rules = []
  }

  /// A policy without rules for the calls to a ServiceEntry, whose servers have no labels to select.
  public init(namespace: String, serviceEntry name: String) {
    self.init(namespace: namespace, selecting: nil)
    object["metadata"] = .object(["name": .string(Self.name(for: name)), "namespace": .string(namespace)])
    spec["targetRefs"] = .array([
      .object(["group": .string("networking.istio.io"), "kind": .string("ServiceEntry"), "name": .string(name)])
    ])
  }

  /// Takes over a stored policy with its rules. Returns false if it has another action or target, since a rule would then mean
  /// something else.
  public mutating func adopt(_ stored: JSONValue) -> Bool {
    guard case .object(let fields) = stored, case .object(let written)? = fields["spec"],
      (written["action"] ?? .string("ALLOW")) == spec["action"], written["selector"] == spec["selector"],
      written["targetRef"] == nil, written["targetRefs"] == spec["targetRefs"]
    else { return false }
    object = fields
    spec = written
    rules = written["rules"]?.array ?? []
    return true
  }

  public var hasRules: Bool { !rules.isEmpty }

  public var json: [UInt8] {
    var object = object
    var spec = spec
    spec["rules"] = rules.isEmpty ? nil : .array(rules)
    object["spec"] = .object(spec)
    return JSONValue.object(object).text
  }

  /// Adds callers to the rule for these ports, and creates that rule if necessary.
  ///
  /// - Parameters:
  ///   - principals: SPIFFE IDs without the scheme.
  ///   - ports: empty for all ports.
  public mutating func admit(_ principals: Set<String>, at ports: Set<UInt16>) {
    if principals.isEmpty { return }
    guard let index = rules.firstIndex(where: { CallerRule($0)?.ports == ports }), var rule = CallerRule(rules[index]) else {
      return rules.append(CallerRule(principals: principals, ports: ports).json)
    }
    rule.principals.formUnion(principals)
    rules[index] = rule.json
  }

  /// Removes callers from the rule for these ports, or from every rule if `ports` is empty. Returns whether any rule has changed.
  public mutating func remove(_ principals: Set<String>, at ports: Set<UInt16>) -> Bool {
    let before = rules
    rules = rules.compactMap { written in
      guard var rule = CallerRule(written) else { return written }
      let isForThesePorts: Bool = ports.isEmpty || rule.ports == ports
      guard isForThesePorts, rule.principals.contains(where: principals.contains) else { return written }
      rule.principals.subtract(principals)
      // A source without principals would match everybody.
      return rule.principals.isEmpty ? nil : rule.json
    }
    return rules != before
  }

  /// The principals in the rules that `admit` writes.
  public var principals: Set<String> { Set(rules.compactMap(CallerRule.init).flatMap(\.principals)) }
}

/// A rule that names principals, perhaps ports, and nothing else.
private struct CallerRule {
  var principals: Set<String>
  var ports: Set<UInt16>

  var json: JSONValue {
    func list(_ part: String, _ field: String, _ values: [String]) -> JSONValue {
      .array([.object([part: .object([field: .array(values.map(JSONValue.string))])])])
    }
    var rule = ["from": list("source", "principals", principals.sorted())]
    if !ports.isEmpty { rule["to"] = list("operation", "ports", ports.sorted().map { "\($0)" }) }
    return .object(rule)
  }
}

extension CallerRule {
  /// Reads a rule in the shape that `json` writes; nil for any other rule.
  init?(_ rule: JSONValue) {
    func values(_ list: JSONValue?, _ part: String, _ field: String) -> [String]? {
      guard let items = list?.array, items.count == 1, case .object(let fields)? = items[0][part], fields.count == 1 else {
        return nil
      }
      return fields[field]?.array?.compactMap(\.string)
    }
    guard case .object(let fields) = rule, let principals = values(fields["from"], "source", "principals"), !principals.isEmpty
    else { return nil }
    let ports = (values(fields["to"], "operation", "ports") ?? []).compactMap { UInt16($0) }
    let hasOnlyCallersAndPorts: Bool = fields.count == (ports.isEmpty ? 1 : 2)
    guard hasOnlyCallersAndPorts else { return nil }
    self.init(principals: Set(principals), ports: Set(ports))
  }
}
