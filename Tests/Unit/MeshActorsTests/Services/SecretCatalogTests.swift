import Cluster
import Consensus
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

/// Which Secrets a worker node gets, and how it serves without the others.
@Suite struct SecretCatalogTests {
  private let seal: SecretSeal
  private var state = ControlState()

  private static let configuration = """
    {apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: edge, namespace: bank}, spec: {selector: {app: edge},
      servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: ["*"], tls: {mode: MUTUAL, credentialName: edge}},
        {port: {number: 444, name: b, protocol: HTTPS}, hosts: ["*"], tls: {mode: SIMPLE, credentialName: cacerts}}]}}
    ---
    {apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: db, namespace: shop}, spec: {host: db.example,
      workloadSelector: {matchLabels: {app: api}}, trafficPolicy: {tls: {mode: MUTUAL, credentialName: client}}}}
    ---
    {apiVersion: extensions.istio.io/v1alpha1, kind: WasmPlugin, metadata: {name: own, namespace: shop},
      spec: {selector: {matchLabels: {app: api}}, url: "oci://registry.example/a", imagePullSecret: pull}}
    ---
    {apiVersion: extensions.istio.io/v1alpha1, kind: WasmPlugin, metadata: {name: all, namespace: istio-system},
      spec: {selector: {matchLabels: {app: api}}, url: "oci://registry.example/b", imagePullSecret: pull}}
    ---
    {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: public, namespace: bank}, spec: {gatewayClassName: istio,
      listeners: [{name: a, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: listener}, {name: client, namespace: shop}]}}]}}
    ---
    {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: old, namespace: bank}, spec: {ingressClassName: istio,
      tls: [{secretName: ingress}], defaultBackend: {service: {name: a, port: {number: 80}}}}}
    ---
    {apiVersion: gateway.networking.k8s.io/v1, kind: BackendTLSPolicy, metadata: {name: vault, namespace: bank},
      spec: {targetRefs: [{group: "", kind: Service, name: vault}],
        validation: {hostname: vault.example, caCertificateRefs: [{group: "", kind: Secret, name: vault}]}}}
    """

  private static let secrets = [
    "shop/edge", "shop/edge-cacert", "shop/client", "shop/pull", "shop/unused", "bank/edge", "bank/listener", "bank/ingress",
    "bank/vault", "istio-system/pull", "istio-system/cacerts",
  ]

  init() throws {
    seal = SecretSeal(joinSecret: [UInt8](repeating: 7, count: 32), cluster: try DNSLabel("test"))
    try put(Self.configuration.split(separator: "\n---\n").map(String.init) + Self.secrets.map { Self.secret($0, key: "one") })
  }

  private static func secret(_ name: String, key: String) -> String {
    let parts = name.split(separator: "/")
    return """
      {apiVersion: v1, kind: Secret, metadata: {name: \(parts[1]), namespace: \(parts[0])},
        stringData: {tls.key: \(key), ca.crt: no certificate, password: sesame}}
      """
  }

  private static func key(_ name: String) -> RecordKey {
    let parts = name.split(separator: "/").map(String.init)
    return RecordKey(ObjectKey(kind: .secret, namespace: parts[0], name: parts[1]))
  }

  private mutating func put(_ documents: [String]) throws {
    let objects = try documents.map { try MeshObject.decode(canonical: Array($0.utf8)) }
    let puts = objects.map { [seal] in ObjectPut(key: RecordKey($0.key), bytes: $0.stored(sealing: seal.seal)) }
    let index = state.revision.next
    let id = TransactionID(high: 0, low: index.number)
    state.applyPending(ObjectTransaction(puts: puts, deletes: [], id: id, epoch: .zero, author: "test"), at: index)
  }

  private var catalog: SecretCatalog { SecretCatalog(state, DecodedObjects(), seal) }

  private func granted(_ namespace: String, _ labels: [String: String], isGateway: Bool, grant: String...) throws -> [String] {
    let workload = WorkloadRecord(
      node: try NodeName("w1"), name: "a", namespace: namespace, service: nil, serviceAccount: "a", labels: labels, address: "",
      meshAddress: "", meshPort: 0, ports: [], locality: Locality(parsing: ""), weight: 1, health: .healthy,
      isGateway: isGateway, outboundPort: nil)
    let entries = try grant.map { entry in
      let parts = try entry.split(separator: "/").map { try DNSLabel(String($0)) }
      return WorkerGrant.Entry(namespace: parts[0], account: parts.dropFirst().first)
    }
    return catalog.secrets(of: workload, hosts: [], under: WorkerGrant(entries)).granted.map { "\($0.namespace)/\($0.name)" }
      .sorted()
  }

  @Test func `a workload gets the Secrets that its rules and plug-ins name`() throws {
    #expect(try granted("shop", ["app": "api"], isGateway: false, grant: "shop") == ["shop/client", "shop/pull"])
    #expect(try granted("shop", ["app": "edge"], isGateway: false, grant: "shop").isEmpty)
    #expect(try granted("shop", ["app": "edge"], isGateway: true, grant: "shop") == ["shop/edge", "shop/edge-cacert"])
  }

  @Test mutating func `a grant for one account yields only the Secrets that no label decides`() throws {
    #expect(try granted("shop", ["app": "api"], isGateway: false, grant: "shop/a").isEmpty)
    #expect(try granted("shop", ["app": "edge"], isGateway: true, grant: "shop/a").isEmpty)
    let plugin = """
      {apiVersion: extensions.istio.io/v1alpha1, kind: WasmPlugin, metadata: {name: every, namespace: shop},
        spec: {url: "oci://registry.example/c", imagePullSecret: common}}
      """
    try put([plugin, Self.secret("shop/common", key: "one")])
    #expect(try granted("shop", ["app": "api"], isGateway: true, grant: "shop/a") == ["shop/common"])
  }

  @Test func `a CA that cannot be used is not lent`() {
    #expect(catalog.contains(OperatorCA.secret))
    #expect(catalog.lend(OperatorCA.secret, isWhole: false, now: 0) == nil)
  }

  @Test func `borrowed Secrets are read back from their file, and from no part of it`() throws {
    let catalog = self.catalog
    let lent = [("shop/edge", true), ("bank/vault", false)].compactMap { catalog.lend(Self.key($0.0), isWhole: $0.1, now: 0) }
    try #require(lent.count == 2)
    let file = FetchedSecret.file(of: lent)
    #expect(try FetchedSecret.all(inFile: file) == lent)
    for damaged in file.indices.map({ Array(file[..<$0]) }) + [file + [0]] {
      #expect((try? FetchedSecret.all(inFile: damaged)) == nil)
    }
  }

  @Test func `no label yields a Secret of a namespace that is not granted as a whole`() throws {
    let labels = ["istio": "ingressgateway", "app": "istio-ingressgateway"]
    #expect(try granted("shop", labels, isGateway: true, grant: "shop", "bank/teller").isEmpty)
    #expect(try granted("istio-system", labels, isGateway: true, grant: "istio-system").isEmpty)
    // Without a ReferenceGrant, the listener may not have shop/client.
    let all = try granted("istio-system", labels, isGateway: true, grant: "istio-system", "bank", "shop")
    #expect(all == ["bank/ingress", "bank/listener"])
  }

  @Test func `no Gateway yields the operator's CA`() throws {
    #expect(try granted("istio-system", ["app": "edge"], isGateway: true, grant: "istio-system").isEmpty)
  }

  @Test func `only the values that a node uses are lent`() {
    #expect(catalog.lend(Self.key("shop/edge"), isWhole: true, now: 0)?.values.keys.sorted() == ["ca.crt", "tls.key"])
    #expect(catalog.authorities == [Self.key("bank/vault"), OperatorCA.secret])
    #expect(catalog.lend(Self.key("bank/vault"), isWhole: false, now: 0)?.values == ["ca.crt": []])
  }

  @Test mutating func `a node that gets only the CA gets its revocation list too`() throws {
    let list: String = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"
    let data: String = "{ca.crt: YQ==, ca.crl: \(Base64.encode(Array(list.utf8)))}"
    try put(["{apiVersion: v1, kind: Secret, metadata: {name: vault, namespace: bank}, data: \(data)}"])
    #expect(catalog.lend(Self.key("bank/vault"), isWhole: false, now: 0)?.values == ["ca.crt": Array(list.utf8)])
  }

  @Test mutating func `a worker node serves the former values of a changed Secret until the new ones have come`() throws {
    var (own, decoded) = (SecretSeal(key: nil, cluster: try DNSLabel("test")), DecodedObjects())
    let key = Self.key("shop/edge")
    func served(_ state: ControlState) -> String? {
      let stored = decoded.objects(of: state, secrets: own).first { RecordKey($0.key) == key }
      guard case .secret(let secret)? = stored?.object.spec else { return nil }
      return secret.privateKey.map { String(decoding: $0, as: UTF8.self) } ?? "sealed"
    }
    own.borrowed = [:]
    #expect(served(state) == "sealed")
    #expect(!decoded.reasons.keys.contains { $0.kind == "Secret" })
    own.borrowed?[key] = catalog.lend(key, isWhole: true, now: 0)
    #expect(served(state) == "one")
    try put([Self.secret("shop/edge", key: "two")])
    #expect(served(state) == "one")
    own.borrowed?[key] = catalog.lend(key, isWhole: true, now: 0)
    #expect(served(state) == "two")
    own.borrowed = [:]
    #expect(served(state) == "sealed")
  }
}
