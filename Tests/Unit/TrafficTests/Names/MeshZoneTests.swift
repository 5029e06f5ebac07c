import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// A compiler with a client in `default`, and the discovery role's part: every host that waits gets an address.
struct NamedMesh {
  var compiler: SnapshotCompiler
  private(set) var addresses: [String: String] = [:]
  private(set) var snapshot: MeshSnapshot

  init(_ objects: String = "", _ workloads: [WorkloadRecord] = []) throws {
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "192.0.2.11",
      localLocality: Locality(parsing: ""))
    compiler = SnapshotCompiler(settings: settings)
    let decoded = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(objects.utf8))])
    try #require(!decoded.findings.contains { $0.severity == .error })
    compiler.replace(objects: decoded.objects.map { StoredObject($0, created: 1) })
    compiler.replace(workloads: workloads + [try Self.workload("client", of: "client")])
    snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
    settle()
  }

  static func workload(
    _ name: String, of service: String, on node: Int = 1, at address: String? = nil, health: EndpointHealth = .healthy
  ) throws -> WorkloadRecord {
    WorkloadRecord(
      node: try NodeName("n\(node)"), name: name, namespace: "default", service: service, serviceAccount: service,
      labels: ["app": service], address: address ?? "192.0.2.1\(node)", meshAddress: "192.0.2.1\(node)", meshPort: 15008,
      ports: [WorkloadRecord.Port(name: "sql", servicePort: nil, port: 5432, protocol: .tcp)], locality: Locality(parsing: ""),
      health: health)
  }

  mutating func settle() {
    for host in compiler.compile(revision: 1, registryVersion: 1).snapshot.hostsAwaitingAddress.sorted() {
      addresses[host] = addresses[host] ?? "240.240.0.\(addresses.count + 1)"
    }
    compiler.use(allocated: addresses)
    snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
  }

  func address(_ service: String) -> String { addresses["\(service).default.svc.cluster.local"] ?? "none" }

  /// The records as dig shows their data, or the kind of the answer.
  func ask(_ name: String, _ kind: DNSRecord.Kind = .a, search: [String] = []) -> [String] {
    let zone = MeshZone(table: snapshot.localWorkloads[0].outbound, in: snapshot)
    switch zone.answer(to: name, kind, searchDomains: search) {
    case .records(let records): return records.map(Self.text)
    case .alias(let records, _): return records.map(Self.text) + ["elsewhere"]
    case let other: return ["\(other)"]
    }
  }

  private static func text(_ record: DNSRecord) -> String {
    func name(_ wire: ArraySlice<UInt8>) -> String {
      guard let length = wire.first, length > 0 else { return "" }
      return String(decoding: wire.dropFirst().prefix(Int(length)), as: UTF8.self) + "." + name(wire.dropFirst(Int(length) + 1))
    }
    switch record.kind {
    case .a, .aaaa: return AddressForm.text(of: record.data) ?? ""
    case .srv: return "\(Int(record.data[4]) << 8 | Int(record.data[5])) \(name(record.data[6...]))"
    case .txt: return String(decoding: record.data.dropFirst(), as: UTF8.self)
    default: return name(record.data[...])
    }
  }
}

private func service(_ name: String, _ spec: String, meta: String = "") -> String {
  "---\n{apiVersion: v1, kind: Service, metadata: {name: \(name), \(meta)}, spec: {\(spec)}}\n"
}

private func istio(_ kind: String, _ name: String, _ spec: String) -> String {
  "---\n{apiVersion: networking.istio.io/v1, kind: \(kind), metadata: {name: \(name)}, spec: {\(spec)}}\n"
}

@Suite struct MeshZoneTests {
  private static let zone = "default.svc.cluster.local"
  private static let headless = "clusterIP: None, selector: {app: db}, ports: [{name: sql, port: 5432}]"
  private static let outside = "resolution: STATIC, endpoints: [{address: 192.0.2.50}], ports: [{number: 80, name: http}]"

  @Test func `a service has its names, and nothing else in the mesh's domain exists`() throws {
    let mesh = try NamedMesh("", [NamedMesh.workload("db-0", of: "db")])
    for name in ["db", "db.default", "db.default.svc", "db.\(Self.zone)"] { #expect(mesh.ask(name) == [mesh.address("db")]) }
    // After NXDOMAIN musl would drop the other family, too.
    #expect(mesh.ask("db", .aaaa) == [] && mesh.ask("db", .txt) == [])
    #expect(mesh.ask("nobody.\(Self.zone)") == ["unknown"] && mesh.ask("cluster.local") == ["unknown"])
    for name in ["notcluster.local", "example.com", "db?default", ""] { #expect(mesh.ask(name) == ["elsewhere"]) }
    #expect(mesh.ask("dns-version.cluster.local", .txt) == ["1.1.0"])
    #expect(mesh.ask("10-1-2-3.default.pod.cluster.local") == ["10.1.2.3"])
    #expect(mesh.ask("fd00--1.default.pod.cluster.local", .aaaa) == ["fd00::1"])
  }

  @Test func `mesh names are answered in the search domains, before wildcards`() throws {
    let wildcard = istio("ServiceEntry", "all", "hosts: ['*.tenants.test'], addresses: [198.51.100.1], \(Self.outside)")
    let mesh = try NamedMesh(wildcard, [NamedMesh.workload("db-0", of: "db")])
    let search = ["shop.lan", "tenants.test"]
    for name in ["db.shop.lan", "db.default.shop.lan", "db.\(Self.zone).shop.lan", "db.tenants.test"] {
      #expect(mesh.ask(name, search: search) == [mesh.address("db")])
      #expect(mesh.ask(name, .aaaa, search: search) == [], "the site's own address would lead past the mesh")
    }
    #expect(mesh.ask("other.tenants.test", search: search) == ["198.51.100.1"])
    #expect(mesh.ask("nobody.\(Self.zone).shop.lan", search: search) == ["unknown"])
    #expect(mesh.ask("db.shop.lan", .mx, search: search) == ["elsewhere"])
    for name in ["h2.shop.lan", "db.other.lan", "dbshop.lan"] { #expect(mesh.ask(name, search: search) == ["elsewhere"]) }
  }

  @Test func `a name that can only mean a service is not looked up outside`() throws {
    let mesh = try NamedMesh()
    for name in ["pay.default", "pay.shop.svc", "pay-0.pay.shop.svc", "pay.\(Self.zone)"] {
      #expect(mesh.ask(name) == ["unknown"] && mesh.ask("\(name).shop.lan", search: ["shop.lan"]) == ["unknown"])
      #expect(MeshNames.isOfService(name.uppercased() + ".", domain: "cluster.local"))
    }
    for name in ["pay", "example.shop", "api.svc", "a.b.default", "a.svc.notcluster.local", "192.0.2.1"] {
      #expect(mesh.ask("\(name).shop.lan", search: ["shop.lan"]) == ["elsewhere"])
      #expect(!MeshNames.isOfService(name, domain: "cluster.local"))
    }
  }

  @Test func `a proxy does not look up the short name of a service outside`() throws {
    let snapshot = try NamedMesh("", [NamedMesh.workload("pay-1", of: "pay")]).snapshot
    let zone = MeshZone(table: snapshot.localWorkloads[0].outbound, in: snapshot)
    #expect(["pay", "PAY", "other", "pay.example"].map(zone.outsideName) == [nil, nil, "other", "pay.example"])
  }

  @Test func `a ServiceEntry takes only the addresses of its host`() throws {
    let mesh = try NamedMesh(
      istio("ServiceEntry", "pay", "hosts: [pay.test], \(Self.outside)")
        + istio("ServiceEntry", "all", "hosts: ['*.all.test'], addresses: [198.51.100.1], \(Self.outside)"))
    #expect(mesh.ask("pay.test") == [mesh.addresses["pay.test"]] && mesh.ask("pay.test", .https) == [])
    for kind in [DNSRecord.Kind.txt, .mx, .srv, .soa] {
      for name in ["pay.test", "a.all.test", "_http._tcp.pay.test"] { #expect(mesh.ask(name, kind) == ["elsewhere"]) }
    }
    #expect(mesh.ask("1.100.51.198.in-addr.arpa", .ptr) == ["elsewhere"])
  }

  @Test func `a name outlives its workloads until its address is freed`() throws {
    var mesh = try NamedMesh("", [NamedMesh.workload("db-0", of: "db")])
    mesh.compiler.removeWorkload("default/db-0@n1")
    mesh.settle()
    for name in ["db", "db.default", "db.shop.lan"] { #expect(mesh.ask(name, search: ["shop.lan"]) == [mesh.address("db")]) }
    let records = mesh.compiler.compile(revision: 1, registryVersion: 1).snapshot.names.unclaimed.keys.filter {
      PortRecord(name: $0) != nil
    }
    mesh.compiler.use(allocated: [:], freed: ["db.\(Self.zone)"] + records)
    #expect(mesh.compiler.compile(revision: 1, registryVersion: 1).snapshot.names.unclaimed.isEmpty)

    var restarted = try NamedMesh()
    restarted.compiler.use(allocated: ["db.\(Self.zone)": "240.240.9.9"])
    restarted.settle()
    #expect(restarted.ask("db") == ["240.240.9.9"])
  }

  @Test func `a service whose address is freed under it waits for a new one`() throws {
    var mesh = try NamedMesh("", [NamedMesh.workload("db-0", of: "db")])
    mesh.compiler.use(allocated: [:], freed: ["db.\(Self.zone)"])
    #expect(mesh.compiler.compile(revision: 1, registryVersion: 1).snapshot.hostsAwaitingAddress == ["db.\(Self.zone)"])
  }

  @Test func `a Sidecar and exportTo hide names of every kind`() throws {
    let alias = "type: ExternalName, externalName: db.provider.test"
    var mesh = try NamedMesh(
      service("shown", alias) + service("hidden", alias) + istio("Sidecar", "few", "egress: [{hosts: [./shown.\(Self.zone)]}]"))
    mesh.compiler.use(allocated: ["gone.\(Self.zone)": "240.240.9.9"])
    mesh.settle()
    #expect(mesh.ask("shown").count == 2 && mesh.ask("hidden") == ["elsewhere"] && mesh.ask("gone") == ["elsewhere"])
    let other = try NamedMesh(service("db", alias, meta: "namespace: other, annotations: {networking.istio.io/exportTo: .}"))
    #expect(other.ask("db.other.svc.cluster.local") == ["unknown"])
  }

  @Test func `named ports have SRV records, and addresses have PTR records`() throws {
    let mesh = try NamedMesh(
      service("web", "clusterIP: 10.96.0.5, ports: [{name: http, port: 80}]")
        + service("log", "ipFamilyPolicy: PreferDualStack, ports: [{name: syslog, port: 514, protocol: UDP}]"))
    #expect(mesh.ask("_http._tcp.web.\(Self.zone)", .srv) == ["80 web.\(Self.zone)."])
    #expect(mesh.ask("_sql._tcp.client.shop.lan", .srv, search: ["shop.lan"]) == ["5432 client.\(Self.zone)."])
    #expect(mesh.ask("_syslog._udp.log", .srv) == ["514 log.\(Self.zone)."] && mesh.ask("log") == [mesh.address("log")])
    #expect(mesh.ask("_http._udp.web.\(Self.zone)", .srv) == ["unknown"])
    #expect(mesh.ask("5.0.96.10.in-addr.arpa", .ptr) == ["web.\(Self.zone)."])
    #expect(mesh.ask("9.9.240.240.in-addr.arpa", .ptr) == ["unknown"])
    let v6 = try #require(mesh.ask("log", .aaaa).first.flatMap { AddressForm.parse($0) })
    let digits = v6.reversed().flatMap { [$0 & 15, $0 >> 4] }.map { String($0, radix: 16) }
    #expect(mesh.ask(digits.joined(separator: ".") + ".ip6.arpa", .ptr) == ["log.\(Self.zone)."])
  }

  @Test func `a service's own name has the SRV records of all its ports`() throws {
    let workloads = try [NamedMesh.workload("db-0", of: "db"), NamedMesh.workload("db-1", of: "db", on: 2)]
    let mesh = try NamedMesh(
      service("web", "ports: [{name: http, port: 80}, {name: syslog, port: 514, protocol: UDP}]")
        + service("unnamed", "ports: [{port: 81}]") + service("db", Self.headless), workloads)
    #expect(mesh.ask("web.\(Self.zone)", .srv) == ["80 web.\(Self.zone).", "514 web.\(Self.zone)."])
    #expect(mesh.ask("unnamed", .srv) == ["81 unnamed.\(Self.zone)."])
    #expect(mesh.ask("db", .srv) == ["5432 db-0.db.\(Self.zone).", "5432 db-1.db.\(Self.zone)."])
    #expect(mesh.ask("db-1.db", .srv) == ["5432 db-1.db.\(Self.zone)."])
  }

  @Test func `the first export makes the cluster set a zone of the mesh`() throws {
    let web = service("web", "ports: [{name: http, port: 80}]")
    let export = "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: web}\n---\n"
    let (alone, sharing) = (try NamedMesh(web), try NamedMesh(export + web))
    #expect(alone.ask("no.default.svc.clusterset.local") == alone.ask("example.org"))
    #expect(sharing.ask("no.default.svc.clusterset.local") == alone.ask("no.default.svc.cluster.local"))
    let records = alone.ask("_http._tcp.web", .srv).map { $0.replacing("cluster.", with: "clusterset.") }
    #expect(sharing.ask("_http._tcp.web.default.svc.clusterset.local", .srv) == records)
  }

  @Test func `a headless Service lists its ready endpoints`() throws {
    let workloads = try [NamedMesh.workload("db-0", of: "db"), NamedMesh.workload("db-1", of: "db", on: 2, health: .starting)]
    let mesh = try NamedMesh(
      service("db", Self.headless) + service("all", "publishNotReadyAddresses: true, \(Self.headless)")
        + service("bare", "clusterIP: None, selector: {app: db}") + service("empty", "clusterIP: None"), workloads)
    for name in ["db", "db-0.db", "bare", "db-0.bare.default"] { #expect(mesh.ask(name) == ["192.0.2.11"]) }
    #expect(mesh.ask("db-1.db") == ["unknown"] && mesh.ask("empty") == ["unknown"])
    #expect(mesh.ask("all") == ["192.0.2.11", "192.0.2.12"] && mesh.ask("db-1.all") == ["192.0.2.12"])
    #expect(mesh.ask("_sql._tcp.db", .srv) == ["5432 db-0.db.\(Self.zone)."] && mesh.ask("_sql._tcp.all", .srv).count == 2)
    #expect(mesh.ask("12.2.0.192.in-addr.arpa", .ptr) == ["db-1.all.\(Self.zone)."])
    let table = NameTable(mesh.snapshot.tcp[mesh.snapshot.localWorkloads[0].outbound], in: mesh.snapshot)
    #expect([11, 12].map { table.headlessEndpoint(at: [192, 0, 2, $0], port: 5432)?.isPublishedUnready } == [false, true])
  }

  @Test func `every endpoint has a hostname of its own`() throws {
    let endpoints = """
      ---
      {apiVersion: v1, kind: Endpoints, metadata: {name: db}, subsets: [{ports: [{name: sql, port: 5432}],
       addresses: [{ip: 198.51.100.1, hostname: old}, {ip: 198.51.100.2}]}]}
      """
    let mesh = try NamedMesh(
      service("db", Self.headless) + endpoints, [1, 2].map { try NamedMesh.workload("db-v1", of: "db", on: $0) })
    let hostnames = ["198-51-100-2", "db-v1-n1", "db-v1-n2", "old"]
    #expect(mesh.ask("_sql._tcp.db", .srv) == hostnames.map { "5432 \($0).db.\(Self.zone)." })
    #expect(hostnames.flatMap { mesh.ask("\($0).db") } == ["198.51.100.2", "192.0.2.11", "192.0.2.12", "198.51.100.1"])
    #expect(mesh.ask("db-v1.db") == ["192.0.2.11", "192.0.2.12"])
  }

  @Test func `instances behind one address get addresses that lead to each alone`() throws {
    let mesh = try NamedMesh(
      service("db", Self.headless), [1, 2].map { try NamedMesh.workload("db-\($0)", of: "db", on: 2, at: "127.80.0.\($0)") })
    let table = NameTable(mesh.snapshot.tcp[mesh.snapshot.localWorkloads[0].outbound], in: mesh.snapshot)
    let endpoints = mesh.snapshot.clusters.flatMap(\.endpoints)
    for name in ["db-1", "db-2"] {
      let address = try #require(mesh.ask("\(name).db").first.flatMap { AddressForm.parse($0) })
      let key = table.headlessEndpoint(at: address, port: 5432)?.key
      #expect(endpoints.first { $0.key == key }?.workload.map { mesh.snapshot.workloads[$0].name } == name)
    }
    #expect(mesh.ask("db").count == 2)
  }

  @Test func `an ExternalName is a CNAME`() throws {
    func alias(_ name: String, _ target: String, _ more: String = "") -> String {
      service(name, "type: ExternalName, externalName: \(target), \(more)")
    }
    let mesh = try NamedMesh(
      alias("db", "DB.provider.test.") + alias("store", "client.\(Self.zone)") + alias("twice", "db.\(Self.zone)")
        + alias("carried", "db.provider.test", "ports: [{name: tcp, port: 5432}]") + alias("round", "round.\(Self.zone)"))
    #expect(mesh.ask("db.shop.lan", search: ["shop.lan"]) == ["db.provider.test.", "elsewhere"])
    #expect(mesh.ask("store") == ["client.\(Self.zone).", mesh.address("client")])
    #expect(mesh.ask("twice", .txt) == ["db.\(Self.zone).", "db.provider.test.", "elsewhere"])
    #expect(mesh.ask("carried") == [mesh.address("carried")] && mesh.ask("carried", .cname) == ["db.provider.test."])
    #expect(mesh.ask("round") == ["loop"])
  }
}
