import Primitives
import Testing

@testable import MeshCompiler
@testable import SnapshotModel

/// Which key sets are fetched through the mesh, and in whose name.
@Suite struct KeyServerTests {
  private static let entries =
    Fixture.object(
      "ServiceEntry", "fixed",
      spec: """
        hosts: [fixed.test]
        resolution: STATIC
        ports: [{name: http, number: 80, protocol: HTTP}]
        endpoints: [{address: 192.0.2.1}]
        """)
    + Fixture.object(
      "ServiceEntry", "named", spec: "hosts: [named.test]\nresolution: DNS\nports: [{name: tls, number: 443, protocol: TLS}]")

  private func compile(
    _ url: String, for app: String = "reviews", isolatesTenants: Bool = false, location: String? = nil
  ) throws -> (servers: [KeyServer]?, snapshot: MeshSnapshot) {
    let policy = """
      apiVersion: security.istio.io/v1
      kind: RequestAuthentication
      metadata: {name: tokens}
      spec: {selector: {matchLabels: {app: \(app)}}, jwtRules: [{issuer: '\(url)'}]}
      """
    var settings = try Fixture.settings()
    settings.isolatesTenants = isolatesTenants
    var compiler = SnapshotCompiler(settings: settings)
    compiler.replace(objects: Fixture.stored(Self.entries + policy))
    compiler.replace(workloads: [
      try Fixture.workload("ratings"), try Fixture.workload("reviews"), try Fixture.workload("details", node: "n2"),
      try Fixture.workload("dex", node: "n2", namespace: "auth"),
    ])
    if let location { compiler.use(keyLocations: [.discovery(issuer: url): try HTTPURL(parsing: location)]) }
    let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
    return (compiler.keyServers[.discovery(issuer: url)], snapshot)
  }

  @Test(arguments: ["dex.auth.svc.cluster.local", "dex.auth.svc", "dex.auth"])
  func `a service is asked in the name of the workloads that verify its tokens`(host: String) throws {
    let callers = try #require(try compile("http://\(host):9080/dex").servers?.first).callers
    #expect(callers.map(\.clusterName) == ["outbound|9080||dex.auth.svc.cluster.local"])
    #expect(callers.allSatisfy { $0.workload.hasPrefix("default/reviews") && $0.endpoints.count == 1 })
    #expect(try compile("http://\(host):9080/dex", for: "details").servers?.first?.callers == [])
  }

  @Test(arguments: [false, true]) func `a name without a dot is a service of the root namespace, or else of each policy's`(
    isInRoot: Bool
  ) throws {
    let (url, namespaces) = ("http://dex:9080/keys", ["a", "b"])
    let policies = namespaces.map {
      "{apiVersion: security.istio.io/v1, kind: RequestAuthentication, metadata: {name: tokens, namespace: \($0)}, "
        + "spec: {jwtRules: [{issuer: dex, jwksUri: '\(url)'}]}}\n---\n"
    }
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(objects: Fixture.stored(policies.joined()))
    let homes = namespaces + (isInRoot ? ["istio-system"] : [])
    compiler.replace(workloads: try homes.map { try Fixture.workload("dex", namespace: $0) })
    _ = compiler.compile(revision: 1, registryVersion: 1)
    for namespace in namespaces {
      let asked = compiler.keyServers[.url(url, namespace: namespace)]?.first?.callers.map(\.clusterName)
      #expect(asked == ["outbound|9080||dex.\(isInRoot ? "istio-system" : namespace).svc.cluster.local"])
    }
  }

  @Test func `a service behind an https URL has to prove its name`() throws {
    let (servers, snapshot) = try compile("https://dex.auth:9080")
    let cluster = snapshot.clusters[try #require(servers?.first?.callers.first).cluster]
    #expect(cluster.tls == .simple(serverName: "dex.auth", subjectAltNames: [], caCertificates: nil, insecureSkipVerify: false))
  }

  @Test func `hosts that the mesh knows no better than DNS are asked directly`() throws {
    for url in ["https://named.test", "https://other.test", "http://dex.auth:1"] { #expect(try compile(url).servers == nil) }
    #expect(try compile("http://fixed.test").servers?.count == 1)
    #expect(try compile("http://fixed.test", isolatesTenants: true).servers == nil)
  }

  @Test func `only an issuer in the mesh can name another service for its keys`() throws {
    let location = "http://details.default:9080/keys"
    let hosts = try compile("http://dex.auth:9080", location: location).servers?.map(\.url.host)
    #expect(hosts == ["dex.auth", "details.default"])
    #expect(try compile("http://other.test", location: location).servers == nil)
  }
}
