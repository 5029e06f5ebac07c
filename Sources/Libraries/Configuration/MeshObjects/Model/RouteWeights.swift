import Primitives

/// Changes the destination weights of one rule in the object's document, and leaves everything else unchanged.
public struct RouteWeights {
  /// Why the weights of a rule cannot be set this way.
  public struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    public init(_ text: String) { description = text }
  }

  /// The weights in percent, by subset name, or by Service name for an HTTPRoute.
  private let weights: [(name: String, percent: Int)]

  /// - Parameter weights: whole percents whose sum is 100.
  public init(_ weights: [String: Int]) throws(Refusal) {
    guard weights.values.allSatisfy((0...100).contains), weights.values.reduce(0, +) == 100 else {
      throw Refusal("weights are whole percents from 0 to 100, and their sum is 100")
    }
    self.weights = weights.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }

  /// The object with new weights in one rule, as YAML.
  ///
  /// - Parameter rule: the rule's index in `http` of a VirtualService, or `rules` of an HTTPRoute.
  public func written(into object: MeshObject, rule: Int) throws(Refusal) -> String {
    let isGatewayAPI = object.key.kind == .httpRoute
    guard isGatewayAPI || object.key.kind == .virtualService else {
      throw Refusal("\(object.key) has no weights that could be moved here")
    }
    let (list, destinations) = isGatewayAPI ? ("rules", "backendRefs") : ("http", "route")
    guard let document = YAMLParser.parse(object.canonical).documents.first, let spec = document["spec"],
      case .sequence(var rules)? = spec[list]?.value, rules.indices.contains(rule),
      case .sequence(let old)? = rules[rule][destinations]?.value, let first = old.first
    else { throw Refusal("\(object.key) has no \(list)[\(rule)] that forwards requests") }
    let new = isGatewayAPI ? try backends(old) : try routes(old, like: first, of: object)
    rules[rule] = rules[rule].setting(destinations, to: .list(new))
    return document.setting("spec", to: spec.setting(list, to: .list(rules))).yaml
  }

  /// The backend Services of an HTTPRoute rule, including those with weight 0; nil for other kinds.
  public static func backends(of object: MeshObject, rule: Int) -> [String]? {
    guard object.key.kind == .httpRoute, let document = YAMLParser.parse(object.canonical).documents.first,
      case .sequence(let rules)? = document["spec"]?["rules"]?.value, rules.indices.contains(rule),
      case .sequence(let backends)? = rules[rule]["backendRefs"]?.value
    else { return nil }
    return backends.map { $0["name"]?.text ?? "" }
  }

  /// A VirtualService for a host that had no rule.
  public func newVirtualService(_ name: String, namespace: String, host: String) -> String {
    let routes = weights.filter { $0.percent > 0 }.map { part in
      YAMLNode.map([
        ("destination", .map([("host", .text(host)), ("subset", .text(part.name))])), ("weight", .number(part.percent)),
      ])
    }
    return YAMLNode.map([
      ("apiVersion", .text(ObjectKind.virtualService.apiVersion)), ("kind", .text(ObjectKind.virtualService.rawValue)),
      ("metadata", .map([("name", .text(name)), ("namespace", .text(namespace))])),
      ("spec", .map([("hosts", .list([.text(host)])), ("http", .list([.map([("route", .list(routes))])]))])),
    ]).yaml
  }

  /// A DestinationRule whose subsets are the versions of a host's workloads.
  public func newDestinationRule(_ name: String, namespace: String, host: String) -> String {
    let subsets = weights.map { part in
      YAMLNode.map([("name", .text(part.name)), ("labels", .map([("version", .text(part.name))]))])
    }
    return YAMLNode.map([
      ("apiVersion", .text(ObjectKind.destinationRule.apiVersion)), ("kind", .text(ObjectKind.destinationRule.rawValue)),
      ("metadata", .map([("name", .text(name)), ("namespace", .text(namespace))])),
      ("spec", .map([("host", .text(host)), ("subsets", .list(subsets))])),
    ]).yaml
  }

  private func backends(_ old: [YAMLNode]) throws(Refusal) -> [YAMLNode] {
    let names = old.map { $0["name"]?.text ?? "" }
    guard Set(names).isSuperset(of: weights.map(\.name)) else {
      throw Refusal("the rule sends requests to \(names.joined(separator: ", ")), and to no other Service")
    }
    return zip(old, names).map { entry, name in entry.setting("weight", to: .number(percent(of: name) ?? 0)) }
  }

  /// Existing destinations keep their other settings; a new destination is modelled on the first.
  private func routes(_ old: [YAMLNode], like first: YAMLNode, of object: MeshObject) throws(Refusal) -> [YAMLNode] {
    let hosts = Set(old.map { $0["destination"]?["host"]?.text ?? "" })
    guard hosts.count == 1, let destination = first["destination"] else {
      throw Refusal("the rule also sends requests to other services; see: mesh-node edit virtualservice \(object.key.name)")
    }
    var known: Set<String> = []
    var new: [YAMLNode] = []
    for entry in old {
      // Drop a destination without a new weight: its version does not exist, or it names no subset.
      guard let name = entry["destination"]?["subset"]?.text, let percent = percent(of: name), known.insert(name).inserted
      else { continue }
      new.append(entry.setting("weight", to: .number(percent)))
    }
    for part in weights where part.percent > 0 && !known.contains(part.name) {
      new.append(
        .map([("destination", destination.setting("subset", to: .text(part.name))), ("weight", .number(part.percent))]))
    }
    return new
  }

  private func percent(of name: String) -> Int? { weights.first { $0.name == name }?.percent }
}

extension YAMLNode {
  fileprivate var text: String? {
    switch value {
    case .string(let text): text
    case .int(let number): "\(number)"
    default: nil
    }
  }
}
