import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

/// Objects that name files, sockets and local addresses, or bring scripts.
@Suite struct HostAccessTests {
  struct Case: Sendable, CustomTestStringConvertible {
    let (kind, body, right): (String, String, String)
    init(_ kind: String, _ body: String, _ right: String) { (self.kind, self.body, self.right) = (kind, body, right) }
    var testDescription: String { "\(kind) \(body)" }

    func text(in namespace: String = "shop") -> String {
      let version = ObjectKind(named: kind)?.apiVersion ?? ""
      return "{apiVersion: \(version), kind: \(kind), metadata: {name: it, namespace: \(namespace)}, \(body)}"
    }
  }

  private static func rule(_ fields: String) -> Case {
    Case("DestinationRule", "spec: {host: db.example, \(fields)}", "fileRoots")
  }

  private static func server(_ fields: String, _ right: String = "fileRoots") -> Case {
    Case("Gateway", "spec: {selector: {istio: ingressgateway}, servers: [{hosts: [a.example], \(fields)}]}", right)
  }

  private static func entry(_ fields: String, _ right: String = local) -> Case {
    Case("ServiceEntry", "spec: {ports: [{number: 80, name: http, protocol: HTTP}], \(fields)}", right)
  }

  private static func ingress(_ fields: String, _ right: String = local) -> Case {
    Case(
      "Sidecar", "spec: {workloadSelector: {labels: {app: a}}, ingress: [{port: {number: 80, protocol: HTTP}, \(fields)}]}",
      right)
  }

  private static func patch(_ filter: String, _ type: String, _ config: String, _ right: String) -> Case {
    let typed = "{'@type': type.googleapis.com/envoy.extensions.filters.http.\(filter).v3.\(type), \(config)}"
    let value = "{name: envoy.filters.http.\(filter), typed_config: \(typed)}"
    return Case(
      "EnvoyFilter", "spec: {configPatches: [{applyTo: HTTP_FILTER, patch: {operation: INSERT_FIRST, value: \(value)}}]}", right
    )
  }

  private static let local = "localEndpointNamespaces"
  private static let https = "port: {number: 443, name: https, protocol: HTTPS}"
  private static let pair = "serverCertificate: /srv/shop/c, privateKey: /srv/shop/k"
  static let cases: [Case] = [
    rule("trafficPolicy: {tls: {mode: SIMPLE, caCertificates: /srv/shop/ca}}"),
    rule("trafficPolicy: {portLevelSettings: [{port: {number: 1}, tls: {mode: SIMPLE, caCrl: /srv/shop/crl}}]}"),
    rule("subsets: [{name: a, trafficPolicy: {tls: {mode: MUTUAL, clientCertificate: /srv/shop/c, privateKey: /srv/shop/k}}}]"),
    server("\(https), tls: {mode: MUTUAL, \(pair), caCertificates: /srv/shop/ca, caCrl: /srv/shop/crl}"),
    server("\(https), tls: {mode: SIMPLE, tlsCertificates: [{\(pair)}]}"),
    server("\(https), tls: {mode: ISTIO_MUTUAL, caCrl: /srv/shop/crl}"),
    server("port: {number: 0, name: http, protocol: HTTP}, bind: 'unix:///srv/shop/s'", "socketRoots"),
    Case("WasmPlugin", "spec: {url: 'file:///srv/shop/m.wasm'}", "fileRoots"),
    patch("wasm", "Wasm", "config: {vm_config: {code: {local: {filename: /srv/shop/m.wasm}}}}", "fileRoots"),
    Case("TrafficExtension", "spec: {lua: {inlineCode: return}}", "scriptNamespaces"),
    patch("lua", "Lua", "source_codes: {a: {inline_string: return}}", "scriptNamespaces"),
    entry("hosts: [a.example], resolution: STATIC, endpoints: [{address: 'unix:///srv/shop/s'}]", "socketRoots"),
    entry("hosts: [a.example], resolution: STATIC, endpoints: [{address: 127.0.0.2}]"),
    entry("hosts: [a.example], resolution: STATIC, endpoints: [{address: '::ffff:127.0.0.2'}]"),
    entry("hosts: [a.example], resolution: STATIC, addresses: [127.0.0.2]"),
    entry("hosts: [a.localhost], resolution: DNS"),
    Case("WorkloadEntry", "spec: {address: '::1'}", local),
    Case("Endpoints", "subsets: [{addresses: [{ip: 127.0.0.2}], ports: [{port: 80}]}]", local),
    Case("Service", "spec: {type: ExternalName, externalName: localhost}", local),
    ingress("defaultEndpoint: '127.0.0.1:80'"), ingress("defaultEndpoint: '0.0.0.0:81'"), ingress("bind: 127.0.0.2"),
    ingress("defaultEndpoint: 'unix:///srv/shop/s'", "socketRoots"),
    Case(
      "Sidecar", "spec: {egress: [{port: {number: 0, protocol: HTTP}, bind: 'unix:///srv/shop/s', hosts: [./*]}]}",
      "socketRoots"),
  ]

  private static let granted: HostGrants = {
    var grants = HostGrants()
    (grants.fileRoots, grants.socketRoots) = (PathRoots(["/srv/{namespace}"]), PathRoots(["/srv/{namespace}"]))
    (grants.scriptNamespaces, grants.localEndpointNamespaces) = (["shop"], ["shop"])
    return grants
  }()

  private func read(_ text: String) throws -> ChangeSet {
    let changes = ChangeSet([ConfigSource(name: "a.yaml", text: text)])
    try #require(changes.objects.count == 1, "\(changes.findings)")
    return changes
  }

  private func findings(_ text: String, _ rules: HostConfinement, isStored: Bool = false) throws -> [Finding] {
    let changes = try read(text)
    let stored = isStored ? changes.objects.map { StoredObject($0, created: 1) } : []
    return rules.findings(
      of: changes, over: ConfigurationIndex(stored, domain: "cluster.local"), nodeAddresses: [[192, 0, 2, 1]], node: "n1")
  }

  private func served(_ change: DecodedObjects.Change) -> [MeshObject] {
    switch change {
    case .everything(let objects), .some(_, let objects): objects.map(\.object)
    }
  }

  @Test(arguments: cases) func `apply names the missing right, and the right admits the namespace alone`(use: Case) throws {
    for rules in [HostConfinement(), HostConfinement(teams: ["shop"])] {
      let refusals = try findings(use.text(), rules)
      #expect(!refusals.isEmpty && refusals.allSatisfy { $0.severity == .error && $0.reason.hasSuffix("needs \(use.right)") })
      #expect(try findings(use.text(), rules, isStored: true).map(\.severity) == refusals.map { _ in .warning })
    }
    #expect(try findings(use.text(), HostConfinement(Self.granted)) == [])
    #expect(try findings(use.text(in: "bank"), HostConfinement(Self.granted)) != [])
    let ofRoot = try findings(use.text(in: "istio-system"), HostConfinement())
    #expect(ofRoot.isEmpty == use.right.hasSuffix("Namespaces"))
  }

  @Test(arguments: cases) func `a node closes a stored object's use while it has no permission`(use: Case) throws {
    let object = try read(use.text()).objects[0]
    var feed = ConfinedFeed(HostGrants())
    let all = DecodedObjects.Change.everything([StoredObject(object, created: 1)])
    let migrated = Set(object.hostUses.map { $0.permission(in: "shop") })
    #expect(served(feed.confine(all, migrated: migrated)) == [object])
    let closed = try #require(served(feed.confine(.some(gone: [], put: []))).first)
    #expect(closed != object && closed.spec != object.spec && feed.findings.map { $0.reason.contains(use.right) } == [true])
    let left = closed.hostUses.filter { $0.kind != .script && !$0.target.hasPrefix("/dev/null/") }
    #expect(left == [] && closed.extensionFilters.allSatisfy { $0.withholding != nil })
    #expect(served(feed.confine(.some(gone: [], put: []))) == [])
    #expect(served(feed.confine(.some(gone: [], put: []), migrated: migrated)) == [object] && feed.findings == [])

    var permitting = ConfinedFeed(Self.granted)
    #expect(served(permitting.confine(all)) == [object])
  }

  @Test func `a namespace may have scripts once it is the root namespace`() throws {
    let script = try read(Case("TrafficExtension", "spec: {lua: {inlineCode: return}}", "").text()).objects[0]
    let settings = try read(
      "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: 'rootNamespace: shop'}}"
    )
    var feed = ConfinedFeed(HostGrants())
    #expect(served(feed.confine(.everything([StoredObject(script, created: 1)]))) != [script])
    let change = DecodedObjects.Change.some(gone: [], put: [StoredObject(settings.objects[0], created: 2)])
    #expect(served(feed.confine(change)).contains(script))
  }

  @Test func `the address of a node needs leave, and other addresses and a workload's own port need none`() throws {
    let rules = HostConfinement()
    let cases = ["192.0.2.1", "192.0.2.2", "db.example"].map { Case("WorkloadEntry", "spec: {address: \($0)}", "") }
    let refused = try (cases + [Self.ingress("defaultEndpoint: '0.0.0.0:80'")]).map { try findings($0.text(), rules).count }
    #expect(refused == [1, 0, 0, 0])
  }

  @Test func `without a mode, the files of a Sidecar need a root, and those that a Gateway ignores need none`() throws {
    func files(_ use: Case) throws -> [String] {
      try read(use.text()).objects[0].hostUses.filter { $0.kind == .file }.map(\.target)
    }
    #expect(try files(Self.ingress("tls: {\(Self.pair)}")) == ["/srv/shop/c", "/srv/shop/k"])
    #expect(try files(Self.server("\(Self.https), tls: {\(Self.pair)}")) == [])
  }

  @Test func `no root is suggested for a path that none can allow`() throws {
    let use = Self.rule("trafficPolicy: {tls: {mode: SIMPLE, caCertificates: /srv/shop/../bank/ca}}")
    #expect(try findings(use.text(), HostConfinement()).map(\.hint) == ["write an absolute path without '..'"])
  }

  @Test func `the finding about a closed ServiceEntry names its hosts, for explain`() throws {
    let spec =
      "spec: {hosts: [db.example], resolution: STATIC, ports: [{number: 80, name: http}], endpoints: [{address: 127.0.0.1}]}"
    let object = try read(Case("ServiceEntry", spec, "").text()).objects[0]
    var feed = ConfinedFeed(HostGrants())
    _ = feed.confine(.everything([StoredObject(object, created: 1)]))
    #expect(feed.findings.map(\.hosts) == [["db.example"]])
  }

  @Test func `the value of a Secret is never taken for a path`() {
    #expect(PEMText(Array("/srv/bank/key.pem".utf8)).inline == "-----BEGIN ")
    #expect(PEMText(Array("# Root\n-----BEGIN CERTIFICATE-----\n".utf8)).inline == "-----BEGIN CERTIFICATE-----\n")
  }
}
