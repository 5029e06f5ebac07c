import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Several gateways on a node, services in front of them, and Gateways with gateways of their own.
@Suite struct NamedGatewayTests {
  private static let api = "gateway.networking.k8s.io/v1"

  private static func record(_ gateway: GatewayDefinition, node: String = "n1", host: String = "127.0.0.1") throws
    -> WorkloadRecord
  {
    WorkloadRecord(
      node: try Fixture.node(node), name: gateway.name, namespace: gateway.namespace,
      service: gateway.ports.isEmpty ? nil : gateway.name, serviceAccount: gateway.serviceAccount,
      labels: gateway.publishedLabels, address: gateway.addresses.first ?? host, meshAddress: host, meshPort: 15008,
      ports: gateway.ports.map { WorkloadRecord.Port(name: "", servicePort: $0.port, port: $0.targetPort, protocol: .http) },
      locality: Locality(parsing: ""), health: .healthy, isGateway: true)
  }

  private static func own(_ name: String, at address: String) -> GatewayDefinition {
    GatewayDefinition(
      name: "\(name)-istio", namespace: "default", labels: [GatewayLabels.gatewayName: name], addresses: [address])
  }

  private static func istio(_ name: String, selecting label: String, port: Int = 80) -> String {
    Fixture.object(
      "Gateway", name,
      spec: "selector: {istio: \(label)}\nservers: [{port: {number: \(port), name: http, protocol: HTTP}, hosts: ['*']}]")
  }

  private static func gateway(
    _ name: String, of className: String = "istio", _ listener: String = "protocol: HTTP", addresses: String = ""
  ) -> String {
    """
    apiVersion: \(api)
    kind: Gateway
    metadata: {name: \(name)}
    spec: {gatewayClassName: \(className), addresses: [\(addresses)], listeners: [{name: one, port: 80, \(listener)}]}
    ---

    """
  }

  private static let localService = """
    apiVersion: v1
    kind: Service
    metadata: {name: local, namespace: istio-system, labels: {\(GatewaySite.untranslatedLabel): "true"}}
    spec: {selector: {istio: ingressgateway}, ports: [{name: http2, port: 80, targetPort: 8081}]}
    ---

    """

  private static func places(_ snapshot: MeshSnapshot) -> Set<String> {
    Set(snapshot.gateways.map { "\($0.place.name) \($0.gateways.joined(separator: ","))" })
  }

  private static func places(_ text: String, _ gateways: GatewayDefinition...) throws -> Set<String> {
    places(try Fixture.compile(text, gateways.map { try record($0) }).snapshot)
  }

  private static func status(_ text: String, _ gateways: GatewayDefinition..., of key: ObjectKey) throws -> String {
    let objects = Fixture.stored(text)
    let fleet = GatewayAPI.Fleet(nodes: [try gateways.map { GatewaySite(try record($0), hosts: ["127.0.0.1"]) }])
    let status = GatewayAPI.Status(objects: objects, services: [], domain: "cluster.local", address: "127.0.0.1", fleet: fleet)
    return try #require(objects.first { $0.key == key }).object.shown.yaml(status: status.status(of: key))
  }

  private static func key(_ name: String) -> ObjectKey { ObjectKey(kind: .kubernetesGateway, namespace: "default", name: name) }

  @Test func `status and compiler agree on a target port that goes by its name`() throws {
    let text = Self.localService.replacing("8081", with: "web").replacing(GatewaySite.untranslatedLabel, with: "other")
    var record = try Self.record(GatewayDefinition(name: "istio-ingressgateway"))
    record.ports = [WorkloadRecord.Port(name: "web", servicePort: nil, port: 8082, protocol: .http)]
    let compiled = try Fixture.compile(text + Self.istio("in", selecting: "ingressgateway"), [record]).snapshot
    #expect(compiled.gateways.map(\.port) == [8082])
    #expect(GatewaySite(record, hosts: []).port(ofServer: 80, behind: Fixture.stored(text)) == 8082)
  }

  @Test func `each gateway opens the Gateways that select it, at its own addresses`() throws {
    let text = Self.istio("in", selecting: "ingressgateway") + Self.istio("out", selecting: "egressgateway")
    let egress = GatewayDefinition(name: "istio-egressgateway", addresses: ["127.0.0.8", "::1"])
    #expect(
      try Self.places(text, .nodeDefault, egress) == ["80 default/in", "127.0.0.8:80 default/out", "[::1]:80 default/out"])
    let moved = GatewayDefinition(name: "istio-egressgateway", ports: [.init(80, targetPort: 8080)])
    #expect(try Self.places(text, .nodeDefault, moved) == ["80 default/in", "8080 default/out"])
  }

  @Test func `the gateway with the older Gateway keeps a port, and the other is told`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(objects: Fixture.stored(Self.istio("old", selecting: "z") + Self.istio("new", selecting: "a")))
    compiler.replace(workloads: try ["a", "z"].map { try Self.record(GatewayDefinition(name: $0)) })
    #expect(Self.places(compiler.compile(revision: 1, registryVersion: 1).snapshot) == ["80 default/old"])
    #expect(compiler.displacedPorts.map(\.gateways) == [["default/new"]])
  }

  @Test func `a Service leads to its target port at each gateway, and Knative's label leaves port 80 alone`() throws {
    let text =
      Self.localService + Self.istio("in", selecting: "ingressgateway")
      + Self.istio("local", selecting: "ingressgateway", port: 8081)
    let gateways = try [Self.record(.nodeDefault), Self.record(.nodeDefault, node: "n2", host: "192.0.2.2")]
    let snapshot = try Fixture.compile(text, gateways + [Fixture.workload("web")]).snapshot
    #expect(Self.places(snapshot) == ["80 default/in", "8081 default/local"])
    let endpoints = try #require(snapshot.cluster("outbound|80||local.istio-system.svc.cluster.local")).endpoints
    #expect(Set(endpoints.map { "\($0.address):\($0.port)" }) == ["127.0.0.1:8081", "192.0.2.2:8081"])
    #expect(endpoints.allSatisfy { $0.mesh == nil && !$0.isLocal })
  }

  @Test func `a gateway has a service, whose callers ask for the rule's name and not for another host's loopback`() throws {
    let host = "istio-egressgateway.istio-system.svc.cluster.local"
    let rule = Fixture.object(
      "DestinationRule", "out", spec: "host: \(host)\ntrafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: a.test}}")
    let egress = GatewayDefinition(name: "istio-egressgateway", addresses: ["127.0.0.8"])
    let workloads = try [Self.record(egress), Self.record(egress, node: "n2", host: "192.0.2.2"), Fixture.workload("web")]
    let snapshot = try Fixture.compile(rule, workloads).snapshot
    let endpoints = try #require(snapshot.cluster("outbound|443||\(host)")).endpoints
    #expect(endpoints.map { "\($0.address):\($0.port) \($0.place.gateway?.serverName ?? "")" } == ["127.0.0.8:443 a.test"])
    #expect(endpoints.first?.place.gateway?.identity.description.hasSuffix("/sa/istio-egressgateway-service-account") == true)
    #expect(snapshot.localWorkloads.filter(\.isGateway).allSatisfy { $0.ports.isEmpty })
  }

  @Test func `policies of other namespaces do not select a named gateway`() throws {
    let policy = """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: {name: nobody, namespace: a}
      spec: {selector: {matchLabels: {istio: edge}}}

      """
    let gateways = try [("a", "127.0.0.8"), ("b", "127.0.0.9")].map { namespace, address in
      try Self.record(GatewayDefinition(name: "edge", namespace: namespace, addresses: [address]))
    }
    let listeners = try Fixture.compile(Self.istio("g", selecting: "edge") + policy, gateways).snapshot.gateways
    #expect(listeners.map { "\($0.place.name) \($0.access.isEmpty)" } == ["127.0.0.8:80 false", "127.0.0.9:80 true"])
  }

  @Test func `a Gateway with a gateway of its own is served nowhere else, also while that is down`() throws {
    let text = Self.gateway("external") + Self.gateway("internal")
    let inner = Self.own("internal", at: "127.0.0.8")
    let other = GatewayDefinition(name: "other", addresses: ["127.0.0.9"])
    #expect(try Self.places(text, .nodeDefault, inner, other) == ["80 default/external", "127.0.0.8:80 default/internal"])
    #expect(try Self.status(text, .nodeDefault, inner, of: Self.key("internal")).contains("127.0.0.8"))

    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    func served() -> Set<String> { Self.places(compiler.compile(revision: 1, registryVersion: 1).snapshot) }
    compiler.replace(objects: Fixture.stored(text))
    compiler.put(try Self.record(.nodeDefault))
    #expect(served() == ["80 default/external,default/internal"])
    let remote = try Self.record(inner, node: "n2")
    compiler.put(remote)
    #expect(served() == ["80 default/external"])
    compiler.dedicatedGateways = [Self.key("internal")]
    compiler.removeWorkload(remote.key)
    #expect(served() == ["80 default/external"])
    compiler.use(teams: ["other"])
    #expect(served() == ["80 default/external"], "also after the compiler has begun anew")
    let place = ClosedGateway.Place(GatewaySite(try Self.record(.nodeDefault), hosts: []), node: "n1", isLive: true)
    let closed = ClosedGateway.all(
      among: Fixture.stored(text), at: [place], dedications: [Self.key("internal"): ["n2"]], ReferenceRules.Settings())
    #expect(closed.map(\.object) == [Self.key("internal")] && closed.allSatisfy { $0.reason.contains("on n2") })
    compiler.dedicatedGateways = []
    #expect(served() == ["80 default/external,default/internal"])
  }

  @Test func `an application with the name of a Gateway's gateway closes nothing when it stops`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let application = try Fixture.workload("web-istio")
    compiler.replace(objects: Fixture.stored(Self.gateway("web")))
    compiler.replace(workloads: [try Self.record(.nodeDefault), application])
    let awaited = compiler.compile(revision: 1, registryVersion: 1).snapshot.hostsAwaitingAddress
    compiler.use(allocated: Dictionary(uniqueKeysWithValues: awaited.enumerated().map { ($1, "240.240.0.\($0 + 1)") }))
    compiler.removeWorkload(application.key)
    let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
    #expect(Self.places(snapshot) == ["80 default/web"])
    #expect(!snapshot.names.unclaimed.isEmpty)
  }

  @Test(arguments: ["{type: Hostname, value: edge.istio-system.svc.cluster.local}", "{value: 127.0.0.8}, {value: 127.0.0.9}"])
  func `addresses add no gateway to a Gateway's own`(addresses: String) throws {
    let (inner, edge) = (Self.own("a", at: "127.0.0.8"), GatewayDefinition(name: "edge", addresses: ["127.0.0.9"]))
    #expect(try Self.places(Self.gateway("a", addresses: addresses), inner, edge) == ["127.0.0.8:80 default/a"])
  }

  @Test func `addresses choose the gateway, by its own address or by a Service`() throws {
    let edge = GatewayDefinition(name: "edge", addresses: ["127.0.0.8", "127.0.0.9"])
    let byAddress = Self.gateway("a", addresses: "{value: 127.0.0.8}") + Self.gateway("b", addresses: "{value: 127.0.0.9}")
    #expect(try Self.places(byAddress, .nodeDefault, edge) == ["127.0.0.8:80 default/a", "127.0.0.9:80 default/b"])
    let byName = [("a", "istio-ingressgateway"), ("b", "local")].map { name, service in
      Self.gateway(name, addresses: "{type: Hostname, value: \(service).istio-system.svc.cluster.local}")
    }
    #expect(try Self.places(Self.localService + byName.joined(), .nodeDefault, edge) == ["80 default/a", "8081 default/b"])
  }

  @Test func `a listener without a port of its own, or without a gateway, is not programmed`() throws {
    let text = ["a", "b"].map { Self.gateway($0, "protocol: TLS, tls: {mode: Passthrough}") }.joined()
    #expect(try Self.places(text, .nodeDefault) == ["80 default/a"])
    #expect(try !Self.status(text, .nodeDefault, of: Self.key("a")).contains("Pending"))
    #expect(try Self.status(text, .nodeDefault, of: Self.key("b")).contains("Pending"))
    #expect(try !Self.status(text, .nodeDefault, Self.own("b", at: "127.0.0.8"), of: Self.key("b")).contains("Pending"))
    #expect(try Self.status(text, of: Self.key("a")).contains("AddressNotAssigned"))
  }

  @Test func `an IstioOperator's scope keeps each Gateway to the gateways of its namespace`() throws {
    let gateways = ["foo", "bar"].map {
      Self.istio("g", selecting: "dev").replacing("namespace: default", with: "namespace: \($0)")
    }
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(
      workloads: try [("foo", "127.0.0.8"), ("bar", "127.0.0.9")].map {
        try Self.record(GatewayDefinition(name: "dev", namespace: $0, addresses: [$1]))
      })
    let objects = Fixture.stored(gateways.joined())
    func served(_ value: String?) -> Set<String> {
      let install = value.map {
        "{apiVersion: install.istio.io/v1alpha1, kind: IstioOperator, metadata: {name: i}, "
          + "spec: {components: {pilot: {k8s: {env: [{name: PILOT_SCOPE_GATEWAY_TO_NAMESPACE, value: '\($0)'}]}}}}}"
      }
      compiler.replace(objects: objects + Fixture.stored(install ?? ""))
      return Set(
        compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways.map {
          "\($0.place.name) \($0.gateways.sorted().joined(separator: ","))"
        })
    }
    let mixed: Set = ["127.0.0.8:80 bar/g,foo/g", "127.0.0.9:80 bar/g,foo/g"]
    #expect(served("false") == mixed)
    #expect(served(nil) == mixed)
    #expect(served("true") == ["127.0.0.8:80 foo/g", "127.0.0.9:80 bar/g"])
    #expect(served(nil) == mixed)
  }

  @Test func `the default gateways have Istio's Service while a Gateway opens one of its ports`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let remote = try Self.record(.nodeDefault, node: "n2", host: "192.0.2.2")
    compiler.put(try Fixture.workload("web"))
    func endpoints() -> Set<String>? {
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      let cluster = snapshot.cluster("outbound|80||istio-ingressgateway.istio-system.svc.cluster.local")
      return cluster.map { Set($0.endpoints.map { "\($0.address):\($0.port)" }) }
    }
    compiler.replace(objects: Fixture.stored(Self.istio("in", selecting: "ingressgateway")))
    #expect(endpoints() == nil)
    compiler.put(remote)
    #expect(endpoints() == ["192.0.2.2:80"])
    compiler.put(try Self.record(.nodeDefault))
    #expect(endpoints() == ["127.0.0.1:80", "192.0.2.2:80"])
    compiler.replace(objects: Fixture.stored(Self.istio("other", selecting: "ingressgateway", port: 8080)))
    #expect(endpoints() == nil)
  }

  @Test(arguments: ["127.0.0.8", "::1", "::ffff:127.0.0.8"])
  func `no node calls a gateway at the loopback of another host`(address: String) throws {
    let record = try Self.record(GatewayDefinition(name: "edge", addresses: [address]), node: "n2", host: "192.0.2.2")
    #expect(record.gatewayAddress(isLocal: false) == nil && record.gatewayAddress(isLocal: true) != nil)
  }

  @Test func `a listener can demand the mesh's identities`() throws {
    let text = Self.gateway("a", "protocol: HTTPS, tls: {options: {gateway.istio.io/tls-terminate-mode: ISTIO_MUTUAL}}")
    #expect(Fixture.changeSet(text).findings.isEmpty)
    guard case .https(let tls)? = try Fixture.compile(text, [Self.record(.nodeDefault)]).snapshot.gateways.first?.role else {
      Issue.record("no HTTPS listener")
      return
    }
    #expect(tls.sources == [.workload] && tls.clientCertificate == .required)
  }

  @Test func `adopted classes are served`() throws {
    let text =
      Self.gateway("a", of: "envoy").replacing("port: 80", with: "port: 81") + """
        apiVersion: \(Self.api)
        kind: GatewayClass
        metadata: {name: envoy}
        spec: {controllerName: example.com/other}
        ---
        apiVersion: networking.k8s.io/v1
        kind: Ingress
        metadata: {name: shop}
        spec: {ingressClassName: nginx, defaultBackend: {service: {name: web, port: {number: 80}}}}
        ---

        """
    var adopted = AdoptedClasses(nil)
    #expect(try Self.places(text + adopted.yaml, .nodeDefault).isEmpty)
    adopted.names = ["envoy", "nginx"]
    #expect(try Self.places(text + adopted.yaml, .nodeDefault) == ["80 istio-system/default_shop", "81 default/a"])
  }

  @Test func `a ListenerSet without a usable listener is not accepted`() throws {
    let text =
      Self.gateway("a").replacing("addresses: []", with: "allowedListeners: {namespaces: {from: All}}") + """
        apiVersion: \(Self.api)
        kind: ListenerSet
        metadata: {name: set}
        spec:
          parentRef: {name: a}
          listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: key, namespace: other}]}}]

        """
    let topology = GatewayAPI.Topology(objects: Fixture.stored(text), services: [], domain: "cluster.local")
    let accepted = topology.acceptance(of: ObjectKey(kind: .listenerSet, namespace: "default", name: "set"))
    #expect(!accepted.isTrue && accepted.reason == "ListenersNotValid")
  }

  @Test func `a listener that terminates TLS for a host that is passed through takes no kind`() {
    let gateway = Self.gateway("a", "protocol: TLS, tls: {mode: Passthrough}")
    let text =
      gateway.replacing("addresses: []", with: "allowedListeners: {namespaces: {from: All}}") + """
        apiVersion: \(Self.api)
        kind: ListenerSet
        metadata: {name: set}
        spec:
          parentRef: {name: a}
          listeners: [{name: tls, port: 80, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: key}]}}]

        """
    let listeners = GatewayAPI.Topology(objects: Fixture.stored(text), services: [], domain: "cluster.local").listeners
    #expect(listeners.map { "\($0.accepted.reason) \($0.supportedKinds.count)" } == ["Accepted 1", "ProtocolConflict 0"])
  }
}
