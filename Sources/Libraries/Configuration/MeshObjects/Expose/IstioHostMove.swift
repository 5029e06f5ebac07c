import Primitives

/// Migrates a host that an older `expose` created from Istio's API to the Gateway API, with no downtime or unprotected gap.
///
/// The objects in `bridge` are applied first. They serve no traffic yet, because the Istio Gateway still owns the host name.
/// Deleting the old objects then switches the host over in one revision. The Certificate is left in place, so no new
/// certificate has to be issued.
struct IstioHostMove {
  /// The host's objects after the move.
  private(set) var documents: [Exposure.Document] = []
  /// A transitional version of the objects, with policies that apply under both APIs.
  private(set) var bridge: [Exposure.Document] = []
  /// Manual edits that the migration cannot translate.
  private(set) var obstacles: [String] = []
  /// Whether a manual edit leaves part of the host outside a policy, which only the migration would fix.
  private(set) var mendsPolicy: Bool = false
  private let host: ExposedHost

  init(_ host: ExposedHost, among objects: [ObjectKey: MeshObject]) {
    self.host = host
    let fresh = host.plainExposure.objects(for: host.host)
    let listeners = objects[host.gateway].map { self.listeners(of: $0) } ?? []
    let service = objects[host.route]?.tree
    check(service?["spec"], has: ["hosts", "gateways", "http", "exportTo"], in: host.route)
    if DocumentTree(service)["spec"]["gateways"].texts.count > 1 { obstacles.append("the further gateways of \(host.route)") }
    let hasPlaintextListener: Bool = listeners.contains { $0["tls"] == nil }
    let lacksRedirectToHTTPS: Bool = service?.nodes(at: ["spec", "http"]).first.map(Self.isRedirect) == false
    if hasPlaintextListener, lacksRedirectToHTTPS {
      obstacles.append("the pages that \(host.route) serves without TLS")
    }
    let rules = service.map(ExposedRoute.rules)?.map { rule(like: $0) } ?? []
    // Fill the objects of a first run with the translated listeners and rules. The main route goes on the TLS listeners, and
    // the redirecting route on the others.
    for document in fresh where document.key.kind != .certificate {
      guard document.key.kind == .httpRoute else {
        add(document.key, document.tree.putting(.list(listeners), at: ["spec", "listeners"]))
        continue
      }
      let isMain = document.key.name == host.gateway.name
      if isMain, rules.isEmpty { continue }
      let parents = listeners.filter { ($0["tls"] != nil) == isMain }.map {
        YAMLNode.map([("name", .text(host.gateway.name))]).setting("sectionName", to: $0["name"])
      }
      let names = service?["spec"]?["hosts"] ?? .texts([host.host])
      let tree = document.tree.putting(.list(parents), at: ["spec", "parentRefs"]).putting(names, at: ["spec", "hostnames"])
      add(document.key, isMain ? tree.putting(.list(rules), at: ["spec", "rules"]) : tree)
    }
    if host.namespace != host.certificateNamespace { addGrant(for: listeners) }
    for policy in HostPolicy.allCases {
      guard let old = objects[policy.key(at: host.gateway)], Exposure.hasWritten(old) else { continue }
      add(policy, like: old)
      if !isWhole(old.tree, among: objects) { mendsPolicy = true }
    }
  }

  /// Whether a rule of a VirtualService is the one that sends a whole port to HTTPS.
  static func isRedirect(_ rule: YAMLNode) -> Bool {
    let tree = DocumentTree(rule)
    return tree["redirect"]["scheme"].text == "https" && tree["match"].items.flatMap(\.entries).map(\.key) == ["port"]
  }

  private mutating func add(_ key: ObjectKey, _ tree: YAMLNode, meanwhile: YAMLNode? = nil) {
    documents.append(Exposure.Document(key: key, tree: tree))
    bridge.append(Exposure.Document(key: key, tree: meanwhile ?? tree))
  }

  /// Records each field of the mapping that is not among the `known` ones as an obstacle.
  private mutating func check(_ node: YAMLNode?, has known: Set<String>, in key: ObjectKey) {
    obstacles += DocumentTree(node).entries.filter { !known.contains($0.key) }.map { "the field \($0.key) of \(key)" }
  }

  // MARK: The Gateway

  private mutating func listeners(of gateway: MeshObject) -> [YAMLNode] {
    guard case .gateway(let spec) = gateway.spec else { return [] }
    if spec.selector != ["istio": "ingressgateway"] { obstacles.append("the selector of \(gateway.key)") }
    var listeners: [YAMLNode] = []
    for (server, written) in zip(spec.servers, gateway.tree.nodes(at: ["spec", "servers"])) {
      check(written, has: ["port", "hosts", "tls", "name"], in: gateway.key)
      check(written["tls"], has: server.tls?.mode == .simple ? ["mode", "credentialName"] : [], in: gateway.key)
      if ![.http, .https].contains(server.protocol) { obstacles.append("the server \(server.portName) of \(gateway.key)") }
      let place: YAMLNode? = host.namespace == host.certificateNamespace ? nil : .text(host.certificateNamespace)
      let secret = server.tls?.credentialName.map { YAMLNode.map([("name", .text($0))]).setting("namespace", to: place) }
      listeners += server.bareHosts.map { name in
        let section = server.portName + (name == host.host ? "" : "-\(Exposure.name(of: name))")
        return HostListener(name: section, protocol: server.protocol.rawValue, port: server.port, host: name)
          .tree(tls: secret.map { .map([("certificateRefs", .list([$0]))]) })
      }
    }
    return listeners
  }

  private mutating func addGrant(for listeners: [YAMLNode]) {
    let names = YAMLNode.list(listeners).nodes(at: ["tls", "certificateRefs", "name"]).compactMap { DocumentTree($0).text }
    let from = YAMLNode.map([
      ("group", .text(GatewayAPI.group)), ("kind", .text("Gateway")), ("namespace", .text(host.namespace)),
    ])
    let to = names.removingRepeats().map {
      YAMLNode.map([("group", .text("")), ("kind", .text("Secret")), ("name", .text($0))])
    }
    let spec: [(String, YAMLNode)] = [("from", .list([from])), ("to", .list(to))]
    add(host.grant, Exposure.document(.referenceGrant, host.grant.name, in: host.grant.namespace, spec).tree)
  }

  // MARK: Rules

  /// Translates a VirtualService's rule into an HTTPRoute's.
  private mutating func rule(like old: YAMLNode) -> YAMLNode {
    // The path counts only if the rule still has exactly the matches that `--path` wrote.
    let path = ExposedRoute.path(of: old).flatMap { path in
      let matches = [("exact", path), ("prefix", path + "/")].map { YAMLNode.map([("uri", .map([($0, .text($1))]))]) }
      return old["match"].map(JSONText.canonical) == JSONText.canonical(.list(matches)) ? path : nil
    }
    let strips = path != nil && DocumentTree(old)["rewrite"]["uri"].text == "/"
    check(
      old, has: Set(["name", "route", "redirect", "headers", "timeout", "rewrite"] + (path == nil ? [] : ["match"])),
      in: host.route)
    check(old["rewrite"], has: strips ? ["uri", "authority"] : ["authority"], in: host.route)
    check(old["redirect"], has: ["scheme", "authority", "port", "redirectCode"], in: host.route)
    var rule = YAMLNode.map([]).setting("name", to: path == nil ? nil : old["name"])
    // A rule with untranslatable matches must not be mistaken for the host's catch-all rule.
    if old["match"] != nil { rule = rule.setting("matches", to: ExposedRoute.matches(below: path ?? "/")) }
    rule = rule.putting(.list(old.nodes(at: ["route"]).map { backend(like: $0) }), at: ["backendRefs"])
    rule = ExposedRoute.stripping(strips, rule.putting(old["timeout"], at: ["timeouts", "request"]))
    rule = ExposedRoute.changing("URLRewrite", at: ["urlRewrite", "hostname"], of: rule) { _ in old["rewrite"]?["authority"] }
    for (from, to) in [("scheme", "scheme"), ("authority", "hostname"), ("redirectCode", "statusCode"), ("port", "port")] {
      rule = ExposedRoute.changing("RequestRedirect", at: ["requestRedirect", to], of: rule) { _ in old["redirect"]?[from] }
    }
    for (side, type) in [("request", "RequestHeaderModifier"), ("response", "ResponseHeaderModifier")] {
      for action in ["set", "add", "remove"] {
        let written = old["headers"]?[side]?[action]
        let fields = DocumentTree(written).entries.map {
          YAMLNode.map([("name", .text($0.key)), ("value", .text($0.value.text ?? ""))])
        }
        rule = ExposedRoute.changing(type, at: ["\(side)HeaderModifier", action], of: rule) { _ in
          action == "remove" ? written : .list(fields)
        }
      }
    }
    return rule
  }

  private mutating func backend(like old: YAMLNode) -> YAMLNode {
    check(old, has: ["destination", "weight"], in: host.route)
    check(old["destination"], has: ["host", "port"], in: host.route)
    var exposure = host.plainExposure
    exposure.service = DocumentTree(old)["destination"]["host"].text ?? ""
    exposure.kind = exposure.service.contains(".") ? .hostname : .service
    return ExposedRoute(exposure).backend.setting("port", to: old["destination"]?["port"]?["number"])
      .setting("weight", to: old["weight"])
  }

  // MARK: Policies

  /// Whether the policy applies everywhere that the host is served, judging by the fields that the migration replaces.
  private func isWhole(_ policy: YAMLNode, among objects: [ObjectKey: MeshObject]) -> Bool {
    func values(_ tree: YAMLNode?, _ path: String...) -> Set<[UInt8]> {
      Set(tree?.nodes(at: ["spec"] + path).map(JSONText.canonical) ?? [])
    }
    guard let gateway = objects[host.gateway], values(objects[host.route]?.tree, "gateways").count == 1 else { return false }
    let ports = Set(HostListener.all(of: gateway).map { "\($0.port)" })
    let selectors = values(policy, "selector", "matchLabels").union(values(policy, "workloadSelector", "labels"))
    let targetsGateway = values(policy, "targetRefs").contains(JSONText.canonical(HostPolicy.target(host.gateway)))
    let defaultSelector = YAMLNode.map([("istio", .text("ingressgateway"))])
    let selectsGateway = selectors == values(gateway.tree, "selector") && selectors == [JSONText.canonical(defaultSelector)]
    guard targetsGateway || selectsGateway else { return false }
    let serverNames = policy.nodes(at: ["spec", "configPatches", "match", "listener", "filterChain", "sni"])
    guard serverNames.allSatisfy({ DocumentTree($0).text == host.host }) else { return false }
    let operations: [DocumentTree] = policy.nodes(at: ["spec", "rules", "to", "operation"]).map { DocumentTree($0) }
    return operations.allSatisfy {
      ports.isSubset(of: $0["ports"].texts) && Set([host.host, "\(host.host):*"]).isSubset(of: $0["hosts"].texts)
    }
  }

  /// Translates a policy so that it targets the new Gateway as a whole, without a selector or conditions on hosts and ports.
  private mutating func add(_ policy: HostPolicy, like old: MeshObject) {
    let gateway = host.key(.kubernetesGateway)
    let key = policy.key(at: gateway)
    let targets = old.tree.nodes(at: ["spec", "targetRefs"])
    let others = targets.filter { DocumentTree($0)["kind"].text != "Gateway" || DocumentTree($0)["name"].text != gateway.name }
    var tree = old.tree.putting(.text(key.namespace), at: ["metadata", "namespace"])
    tree = tree.putting(nil, at: ["spec", "selector"]).putting(nil, at: ["spec", "workloadSelector"])
    tree = tree.putting(.list(others + [HostPolicy.target(gateway)]), at: ["spec", "targetRefs"])
    tree = tree.changing(["spec", "configPatches", "match"]) { $0.putting(nil, at: ["listener", "filterChain", "sni"]) }
    tree = tree.changing(["spec", "rules"]) { rule in
      let rest = rule.nodes(at: ["to"]).map {
        $0.putting(nil, at: ["operation", "hosts"]).putting(nil, at: ["operation", "ports"])
      }
      // An entry that has no condition left matches every request, so the rule then needs no `to` at all.
      return rule.putting(rest.contains { $0["operation"] == nil } ? nil : .list(rest), at: ["to"])
    }
    let both = YAMLNode.list(others + [gateway, host.gateway].map(HostPolicy.target))
    // A policy that selects the gateway workload works unchanged under both Istio's API and the Gateway API.
    let meanwhile: YAMLNode? =
      if key != old.key { nil } else if targets.isEmpty { old.tree } else { tree.putting(both, at: ["spec", "targetRefs"]) }
    add(key, tree, meanwhile: meanwhile)
  }
}
