import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// Connections to ServiceEntries, as a captured client opens them (by address) and as a client of `https_proxy` does (by name).
@Suite struct EgressRoutingTests {
  private static let entries = [
    "hosts: ['*.cloud.test'], ports: [{number: 443, name: https, protocol: HTTPS}]",
    "hosts: [api.pay.test], ports: [{number: 443, name: tls, protocol: TLS, targetPort: 8443}]",
    "hosts: [api.maps.test], resolution: DNS, ports: [{number: 443, name: a, protocol: HTTPS}, {number: 80, name: b, protocol: HTTP}]",
    "hosts: ['*.wiki.test'], resolution: DYNAMIC_DNS, ports: [{number: 443, name: tls, protocol: TLS}]",
    "hosts: [near.test], addresses: [198.51.100.0/24], ports: [{number: 443, name: tls, protocol: TLS}]",
    "hosts: [db.test], ports: [{number: 5432, name: sql, protocol: TCP}]",
  ]

  private func snapshot(_ entries: [String] = entries, mode: String = "REGISTRY_ONLY") throws -> MeshSnapshot {
    let objects = entries.enumerated().map { "kind: ServiceEntry, metadata: {name: e\($0)}, spec: {\($1)}" }
    let sidecar = "kind: Sidecar, metadata: {name: s}, spec: {outboundTrafficPolicy: {mode: \(mode)}}"
    let alias = "{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: ExternalName, externalName: db.test}}"
    return try NamedMesh((objects + [sidecar]).map { "{apiVersion: networking.istio.io/v1, \($0)}\n---\n" }.joined() + alias)
      .snapshot
  }

  /// The cluster's host and, where it has no endpoints, the place that is called.
  private func way(_ host: String, _ port: UInt16, _ serverName: String, in snapshot: MeshSnapshot) -> String {
    var request = TCPRequest(host: Array(host.utf8), port: port, address: AddressForm.parse(host) ?? [])
    if TCPRouter.needsServerName(request, in: snapshot.tcp[0]) { request.serverName = Array(serverName.utf8) }
    guard let index = TCPRouter.rule(for: request, in: snapshot.tcp[0])?.destinations.first?.cluster else { return "unknown" }
    let cluster = snapshot.clusters[index]
    guard cluster.discovery == .originalDestination else { return cluster.host }
    let original = OriginalDestination(of: request, in: cluster, isAtGateway: false)
    return "\(cluster.host) at \(original.host):\(original.port)"
  }

  @Test(arguments: [
    ("a.b.cloud.test", "a.b.cloud.test", "*.cloud.test at a.b.cloud.test:443"),
    ("192.0.2.7", "a.cloud.test", "*.cloud.test at 192.0.2.7:443"),
    ("192.0.2.7", "api.pay.test", "api.pay.test at 192.0.2.7:8443"),
    ("192.0.2.7", "api.maps.test", "api.maps.test"), ("192.0.2.7", "en.wiki.test", "*.wiki.test at en.wiki.test:443"),
    ("192.0.2.7", "other.test\0.wiki.test", "*.wiki.test at :443"), ("198.51.100.9", "", "near.test at 198.51.100.9:443"),
    ("192.0.2.7", "near.test", "unknown"), ("192.0.2.7", "cloud.test", "unknown"), ("192.0.2.7", "", "unknown"),
    ("other.test", "a.cloud.test", "unknown"),
  ])
  func `TLS passes by the name that the client asks for`(host: String, serverName: String, wanted: String) throws {
    #expect(way(host, 443, serverName, in: try snapshot()) == wanted)
  }

  @Test func `a TCP port without addresses takes every address, and no other name`() throws {
    let snapshot = try snapshot()
    #expect(way("192.0.2.7", 5432, "", in: snapshot) == "db.test at 192.0.2.7:5432")
    #expect(way("other.test", 5432, "", in: snapshot) == "unknown")
  }

  @Test(arguments: [("REGISTRY_ONLY", true), ("ALLOW_ANY", false)])
  func `an entry with a virtual address is looked for at other addresses only where those are closed`(
    mode: String, isRead: Bool
  )
    throws
  {
    let snapshot = try snapshot([Self.entries[2]], mode: mode)
    let request = TCPRequest(host: Array("192.0.2.7".utf8), port: 443, address: [192, 0, 2, 7])
    #expect(TCPRouter.needsServerName(request, in: snapshot.tcp[0]) == isRead)
    #expect(TCPRouter.passesUnnamed(request, in: snapshot.tcp[0]) != isRead)
    #expect(NameTable(snapshot.tcp[0], in: snapshot).routesByAuthority(80) == isRead)
  }

  @Test(arguments: [("en.wiki.test", "en.wiki.test"), ("other.test", "")])
  func `a gateway resolves server names within the entry's wildcard`(serverName: String, wanted: String) throws {
    let cluster = try #require(try snapshot().clusters.first { $0.host == "*.wiki.test" })
    let request = TCPRequest(host: [], port: 8443, serverName: Array(serverName.utf8))
    let original = OriginalDestination(of: request, in: cluster, isAtGateway: true)
    #expect(original.host == wanted && original.port == 443)
  }

  @Test(arguments: [("*.wiki.test", false), ("*.wiki.test", true), ("*.cloud.test", true)])
  func `an authority leads nowhere outside the wildcard`(host: String, isAtGateway: Bool) throws {
    let cluster = try #require(try snapshot().clusters.first { $0.host == host })
    let within = ["en", "EN"].map { "\($0)\(host.dropFirst())" } + ["en\(host.dropFirst())."]
    let called = (within + ["127.0.0.50", "[::1]", "other.test"]).map {
      OriginalDestination(host: $0, port: 80, in: cluster, isAtGateway: isAtGateway).host
    }
    #expect(called == within + ["", "", ""])
  }

  @Test(arguments: [
    ("other.test", 443, "REGISTRY_ONLY", true), ("other.test", 443, "ALLOW_ANY", false),
    ("a.cloud.test", 443, "REGISTRY_ONLY", false), ("pay.default.svc.cluster.local", 443, "REGISTRY_ONLY", false),
    ("other.test", 80, "REGISTRY_ONLY", false), ("other.test", 5432, "REGISTRY_ONLY", false),
  ])
  func `a name is resolved only where it would be refused and an entry lists addresses`(
    host: String, port: Int, mode: String, isResolved: Bool
  ) throws {
    let request = TCPRequest(host: Array(host.utf8), port: UInt16(port))
    #expect(EntryLookup.needsAddresses(request, in: try snapshot(mode: mode).tcp[0], domain: "cluster.local") == isResolved)
  }

  @Test func `an ExternalName without ports is followed for clients of the proxy`() throws {
    let zone = MeshZone(table: 0, in: try snapshot([]))
    #expect(["db", "db.default.svc.cluster.local", "other"].map(zone.outsideName) == ["db.test", "db.test", "other"])
  }
}
