import HTTPCodec
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing

@Suite("Routes that lead back to their gateway") struct ForwardingLoopTests {
  /// Serves a gateway whose only destination is its own port.
  private func serve<Result: Sendable>(
    _ server: String, _ route: String, _ options: ProxyOptions = ProxyOptions(),
    _ client: @escaping @Sendable (UInt16) -> Result
  ) async throws -> Result {
    let port = closedPort()
    let text =
      ConfiguredMesh.object(
        "networking.istio.io/v1", "Gateway", "edge",
        "selector: {app: gateway}, servers: [{port: {number: 8080, name: edge, protocol: \(server)}, hosts: ['*']}]")
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", "loop",
        "hosts: [loop.test], ports: [{number: \(port), name: main, protocol: \(server)}], resolution: STATIC, "
          + "endpoints: [{address: 127.0.0.1}]")
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "VirtualService", "loop",
        "hosts: ['*'], gateways: [edge], \(server.lowercased()): [{\(route)route: [{destination: {host: loop.test}}]}]")
    let changeSet = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(text.utf8))])
    try #require(!changeSet.hasErrors, "\(changeSet.findings)")
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: TestMesh.label("n1"), localAddress: "127.0.0.1",
      localLocality: Locality(parsing: ""))
    let (snapshot, _) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: changeSet.objects.map { StoredObject($0, created: 1) },
      workloads: [ConfiguredMesh.Application.gateway().record(meshPort: 1)], settings: settings)
    let state = ProxyState(
      snapshot: snapshot, listeners: [ProxyListener(.gateway(port: 8080), on: .ip(.loopback, port: port))], options: options)
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    try #require(await runtime.publish(state).failures.isEmpty)
    let result = await blocking { client(port) }
    await runtime.stop()
    return result
  }

  @Test(arguments: ["", "retries: {attempts: 5, retryOn: 5xx}, "])
  func `a request is refused after ten rounds, and the response says why`(retries: String) async throws {
    let response = try await serve("HTTP", retries) { port in
      let wire = Wire.connect(port: port)
      wire.send("GET / HTTP/1.1\r\nHost: loop.test\r\nConnection: close\r\n\r\n")
      return wire.receiveAll()
    }
    #expect(response.hasPrefix("HTTP/1.1 400 ") && response.hasSuffix("10 times: a route leads back to it"))
  }

  @Test func `a connection is not forwarded to the port that it came by`() async throws {
    let lines = Mutex<[UInt8]>([])
    var options = ProxyOptions()
    options.accessLog = { line in lines.withLock { $0 += line } }
    _ = try await serve("TCP", "", options) { Wire.connect(port: $0).receiveAll() }
    #expect(lines.withLock { $0.count { $0 == 0x0A } } == 1)
  }
}
