import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

@Suite struct WorkloadAddressTests {
  private static let secondAddress = "2001:db8::2"

  private func workload(_ service: String, on number: Int, at address: String? = nil) throws -> WorkloadRecord {
    var record = WorkloadRecord(
      node: try NodeName("n\(number)"), name: service, namespace: "default", service: service, serviceAccount: service,
      labels: ["app": service], address: address ?? "10.0.0.\(number)", meshAddress: "10.0.0.\(number)", meshPort: 15008,
      ports: [.init(name: "tcp", servicePort: 5432, port: 6000, protocol: .tcp)], locality: Locality(parsing: ""),
      health: .healthy)
    record.nodeAddresses = [record.meshAddress, "2001:db8::\(number)"]
    return record
  }

  /// As the workload web of n1 sees it.
  private func compile(_ others: [WorkloadRecord], _ text: String = "") throws -> MeshSnapshot {
    let objects = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(text.utf8))]).objects
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "10.0.0.1",
      localLocality: Locality(parsing: ""))
    return MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects.map { StoredObject($0, created: 1) },
      workloads: [try workload("web", on: 1)] + others, settings: settings
    ).snapshot
  }

  /// The node of the endpoint that a call to this address goes to.
  private func called(_ address: String, _ port: UInt16 = 6000, in snapshot: MeshSnapshot) -> String? {
    let table = snapshot.tcp[snapshot.localWorkloads[0].outbound]
    guard let match = WorkloadAddresses(snapshot).match(address, port: port, in: table),
      let cluster = table.port(match.servicePort)?.ownCluster(of: match.host)
    else { return nil }
    return snapshot.clusters[cluster].endpoints.first { $0.key == match.key }?.mesh?.address
  }

  @Test func `each address of a host leads to its own workload, at the application's port alone`() throws {
    let snapshot = try compile([workload("db", on: 2), workload("db", on: 3)])
    #expect(
      ["10.0.0.2", Self.secondAddress, "10.0.0.3"].map { called($0, in: snapshot) } == ["10.0.0.2", "10.0.0.2", "10.0.0.3"])
    #expect(called("10.0.0.2", 5432, in: snapshot) == nil && called("10.0.0.4", in: snapshot) == nil)
  }

  @Test(arguments: ["127.0.0.1", "198.51.100.7"])
  func `a workload at an address that is not its node's attracts no calls`(address: String) throws {
    let snapshot = try compile([workload("db", on: 2, at: address)])
    #expect(called(address, in: snapshot) == nil && called("10.0.0.2", in: snapshot) == nil)
  }

  @Test func `a published port leads to the container's`() throws {
    var container = try workload("db", on: 2, at: "127.115.0.2")
    container.labels[PublishedPorts.label(ofHostPort: 8088)] = "6000"
    container.labels[PublishedPorts.label(ofHostPort: 8089)] = "22"
    let snapshot = try compile([container])
    #expect([8088, 8089, 6000].map { called("10.0.0.2", $0, in: snapshot) } == ["10.0.0.2", nil, nil])
  }

  private func guarded(_ service: String, on number: Int, _ kind: OtherPorts = .addressed) throws -> WorkloadRecord {
    var record = try workload(service, on: number)
    record.labels[OtherPorts.label] = kind.rawValue
    return record
  }

  @Test func `only its host knows who listens at an undeclared port, and the call goes to that workload`() throws {
    let snapshot = try compile([guarded("db", on: 2), guarded("db", on: 3), workload("old", on: 4)])
    let addresses = WorkloadAddresses(snapshot)
    let table = snapshot.tcp[snapshot.localWorkloads[0].outbound]
    let asked = [("10.0.0.3", 4444), ("10.0.0.3", 6000), ("10.0.0.4", 4444)].map { addresses.nodeToAsk(about: $0, port: $1) }
    #expect(asked == [try NodeName("n3"), nil, nil])
    #expect(addresses.match("10.0.0.3", port: 4444, in: table) == nil)
    let owner = try #require(snapshot.workloads.first { $0.node.description == "n3" }?.key)
    let match = try #require(addresses.match("10.0.0.3", port: 4444, owner: owner, in: table))
    let cluster = try #require(table.ownCluster(for: TCPRequest(host: match.host, port: match.servicePort, address: [])))
    let endpoint = try #require(snapshot.clusters[cluster].endpoints.first { $0.key == match.key })
    #expect(endpoint.at(4444, isTunnel: false).mesh?.serverName == "4444.db.default.workload.mesh")
    #expect(endpoint.mesh?.address == "10.0.0.3" && match.servicePort == 4444)
  }

  @Test(arguments: [(OtherPorts.named, true), (.addressed, true), (.guarded, false)])
  func `a service's name leads to undeclared ports, also beside a Service that lists others`(kind: OtherPorts, isReached: Bool)
    throws
  {
    let service =
      "{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 80, targetPort: 6000}]}}"
    for text in ["", service] {
      let snapshot = try compile([guarded("db", on: 2, kind)], text)
      let request = TCPRequest(host: Array("db".utf8), port: 9090, address: [])
      #expect((snapshot.tcp[snapshot.localWorkloads[0].outbound].ownCluster(for: request) != nil) == isReached)
    }
  }

  @Test func `an alias means its service within the namespace, unless two services share it`() throws {
    var services = [try workload("db", on: 2), try workload("cache", on: 2)]
    services[0].labels[ContainerLabels.key(ofAlias: "my_db")] = ""
    for index in services.indices { services[index].labels[ContainerLabels.key(ofAlias: "store")] = "" }
    services[0].labels[ContainerLabels.key(ofAlias: "cache")] = ""
    let addresses = WorkloadAddresses(try compile(services))
    let asked = [("my_db", "default"), ("my_db", "other"), ("store", "default"), ("cache", "default")]
    #expect(asked.map { addresses.service(aliased: $0, in: $1) } == ["db", nil, nil, nil])
  }

  @Test func `a VirtualService does not lead the call elsewhere`() throws {
    let route = """
      {apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: db},
       spec: {hosts: [db], tcp: [{route: [{destination: {host: other}}]}]}}
      """
    #expect(called("10.0.0.2", in: try compile([workload("db", on: 2), workload("other", on: 3)], route)) == "10.0.0.2")
  }

  @Test func `a service that a Sidecar hides stays hidden`() throws {
    let sidecar = """
      {apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: default},
       spec: {egress: [{hosts: [./other.default.svc.cluster.local]}]}}
      """
    let snapshot = try compile([workload("db", on: 2), workload("other", on: 3)], sidecar)
    #expect(called("10.0.0.2", in: snapshot) == nil && called("10.0.0.3", in: snapshot) == "10.0.0.3")
  }
}
