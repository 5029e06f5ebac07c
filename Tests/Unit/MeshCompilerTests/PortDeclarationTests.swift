import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

@Suite struct PortDeclarationTests {
  private func service(_ name: String, _ selector: String, port: String = "{port: 80, name: http, targetPort: 9080}") -> String
  {
    Fixture.object("Service", name, spec: "selector: \(selector)\nports: [\(port)]")
  }

  @Test func `a Service declares what its port speaks, and a registration alone does not`() throws {
    for (text, expected) in [
      ("", PortProtocol.auto), (service("reviews", "{app: reviews}"), .http),
      (service("reviews", "{app: reviews}", port: "{port: 80, name: grpc-api, targetPort: 9080}"), .grpc),
      (service("reviews", "{app: reviews}", port: "{port: 80, name: mysql, targetPort: 9080}"), .tcp),
      (service("reviews", "{app: reviews}", port: "{port: 80, name: web, targetPort: 9080}"), .auto),
    ] {
      let (snapshot, _) = try Fixture.compile(text, [try Fixture.workload("reviews")])
      let local = try #require(snapshot.localWorkloads.first)
      #expect(local.declaration(ofPort: 0, behind: snapshot.services) == expected)
      let table = try #require(snapshot.tcp[local.outbound].port(text.isEmpty ? 9080 : 80))
      #expect(table.services.map(\.protocol) == [expected])
      #expect(snapshot.clusters.first { $0.service != nil }?.protocol == expected)
    }
  }

  @Test func `services that have a workload in common are known`() throws {
    let text =
      service("web", "{app: web}") + service("web-headless", "{app: web}") + service("web-v2", "{version: v2, app: web}")
      + service("ratings", "{app: ratings, tier: back}") + service("details", "{app: details, tier: back}")
      + service("v1", "{app: shop, version: v1}") + service("v2", "{app: shop, version: v2}")
    let behind = [["app": "web", "version": "v2"], ["app": "ratings", "tier": "back"], ["app": "shop", "version": "v1"]]
    let workloads = try behind.enumerated().map { try Fixture.workload(nil, "w\($0.offset)", labels: $0.element) }
    let (snapshot, _) = try Fixture.compile(text, workloads)
    #expect(snapshot.sharing.map { snapshot.services[$0].name }.sorted() == ["web", "web-headless", "web-v2"])
  }

  @Test func `a port named grpc-web speaks HTTP/2, at the caller and at the application`() throws {
    for port in [
      "{name: grpc-web-x, port: 80, targetPort: 9080}", "{name: x, appProtocol: grpc-web, port: 80, targetPort: 9080}",
    ] {
      let service = Fixture.object("Service", "s", spec: "selector: {app: s}\nports: [\(port)]")
      let snapshot = try Fixture.compile(service, [try Fixture.workload("s")]).snapshot
      let spoken = snapshot.cluster("outbound|80||s.default.svc.cluster.local")?.protocol
      #expect(spoken == .grpcWeb && spoken?.isHTTP2 == true)
      #expect(snapshot.localWorkloads.first?.ports.first?.protocol == .grpcWeb)
    }
  }
}
