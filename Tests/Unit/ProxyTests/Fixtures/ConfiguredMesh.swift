import HTTPCodec
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Testing

/// Two nodes, n1 and n2, that are configured as users do it, with real applications behind them.
struct ConfiguredMesh: Sendable {
  /// A workload of the namespace `default`, with the label `app` and a Service of its name.
  struct Application {
    var name: String
    var node = "n1"
    /// nil: it only calls others.
    var origin: Origin?
    var speaks = PortProtocol.http
    var isGateway = false
    /// With which it is registered.
    var address = "127.0.0.1"
    /// Besides `app`.
    var labels: [String: String] = [:]

    static func client(_ name: String = "client", on node: String = "n1") -> Application { Application(name: name, node: node) }
    static func gateway(on node: String = "n1") -> Application { Application(name: "gateway", node: node, isGateway: true) }
    static func server(_ name: String, _ origin: Origin, on node: String = "n1", _ speaks: PortProtocol = .http) -> Application
    {
      Application(name: name, node: node, origin: origin, speaks: speaks)
    }

    var service: String {
      guard let port = origin?.port else { return "" }
      let ports = "ports: [{name: \(speaks.isHTTP ? "http" : "tcp"), port: \(speaks.isHTTP ? 80 : 3306), targetPort: \(port)}]"
      return ConfiguredMesh.object("v1", "Service", name, "selector: {app: \(name)}, \(ports)")
    }

    func record(meshPort: UInt16) -> WorkloadRecord {
      WorkloadRecord(
        node: TestMesh.label(node), name: name, namespace: "default", service: nil, serviceAccount: name,
        labels: labels.merging(["app": name]) { $1 },
        address: address, meshAddress: "127.0.0.1", meshPort: meshPort,
        ports: (origin?.port).map { [WorkloadRecord.Port(name: "main", servicePort: nil, port: $0, protocol: speaks)] } ?? [],
        locality: Locality(parsing: ""), health: .healthy, isGateway: isGateway)
    }
  }

  /// An object of the namespace `default` as one line.
  static func object(_ version: String, _ kind: String, _ name: String, namespace: String = "default", _ spec: String) -> String
  {
    "{apiVersion: \(version), kind: \(kind), metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }

  /// A policy that is for one workload, unless it says for whom it is.
  static func policy(_ name: String, _ spec: String, of workload: String? = nil, namespace: String = "default") -> String {
    let selector = workload.map { "selector: {matchLabels: {app: \($0)}}, " } ?? ""
    return object("security.istio.io/v1", "AuthorizationPolicy", name, namespace: namespace, selector + spec)
  }

  // MARK: Ports

  /// The port to which a workload sends its calls, by its name.
  private(set) var outbound: [String: UInt16] = [:]
  /// The ports of gateways, by the number that is configured.
  private(set) var gateways: [UInt16: UInt16] = [:]

  /// What a client of this workload is answered, by `GET` or a whole head.
  func ask(_ name: String = "client", _ head: String) -> Int? {
    TestClient(port: outbound[name] ?? 0).request(Self.whole(head))?.status
  }
  func ask(gateway: UInt16, _ head: String) -> Int? {
    TestClient(port: gateways[gateway] ?? 0).request(Self.whole(head))?.status
  }
  /// `host/path` stands for a GET.
  private static func whole(_ head: String) -> String {
    if head.contains("\r\n") { return head + "\r\n" }
    let slash = head.firstIndex(of: "/") ?? head.endIndex
    return "GET \(slash == head.endIndex ? "/" : head[slash...]) HTTP/1.1\r\nHost: \(head[..<slash])\r\n\r\n"
  }

  // MARK: Nodes

  /// Starts the nodes with this configuration, gives their ports to `body` on a blocking thread, and ends them.
  ///
  /// - Parameters:
  ///   - edit: replaces each compiled snapshot.
  ///   - before: gets the nodes before that, by name.
  ///   - afterwards: gets them before they end.
  static func run<Result: Sendable>(
    _ text: String, _ applications: [Application], options: ProxyOptions = ProxyOptions(),
    editing edit: (MeshSnapshot) -> MeshSnapshot = { $0 }, before: ([String: ProxyRuntime]) async -> Void = { _ in },
    _ body: @escaping @Sendable (ConfiguredMesh) -> Result,
    afterwards: ([String: ProxyRuntime]) async throws -> Void = { _ in }
  ) async throws -> Result {
    let changeSet = ChangeSet([
      ConfigSource(name: "test.yaml", bytes: Array((text + applications.map(\.service).joined()).utf8))
    ])
    try #require(!changeSet.hasErrors, "\(changeSet.findings)")
    let objects = changeSet.objects.enumerated().map { StoredObject($0.element, created: UInt64($0.offset + 1)) }
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    var meshPorts: [String: UInt16] = [:]
    func state(_ node: String) throws -> ProxyState {
      let settings = MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: TestMesh.label(node), localAddress: "127.0.0.1",
        localLocality: Locality(parsing: ""))
      let (snapshot, _) = MeshSnapshot.compile(
        revision: 1, registryVersion: 1, objects: objects,
        workloads: applications.map { $0.record(meshPort: meshPorts[$0.node] ?? 1) }, settings: settings)
      let own = applications.filter { $0.node == node }
      let kinds =
        [.meshInbound] + own.map { ProxyListener.Kind.outbound(workload: "default/\($0.name)@\(node)") }
        + Set(snapshot.gateways.map(\.port)).sorted().map { .gateway(port: $0) }
      let identities = try own.map { ("default/\($0.name)@\(node)", try authority.identity($0.name, bundle: bundle)) }
      return ProxyState(
        snapshot: edit(snapshot), listeners: kinds.map { ProxyListener($0, on: .ip(.loopback, port: 0)) },
        identities: ProxyIdentities(Dictionary(uniqueKeysWithValues: identities)), options: options)
    }
    let names = ["n1", "n2"]
    let runtimes = try names.map { try ProxyRuntime(workers: 1, serving: state($0), seed: 7) }
    for (name, runtime) in zip(names, runtimes) {
      meshPorts[name] = await runtime.publish(try state(name)).address(of: .meshInbound)?.port
    }
    var mesh = ConfiguredMesh()
    for (name, runtime) in zip(names, runtimes) {
      let published = await runtime.publish(try state(name))
      #expect(published.failures.isEmpty)
      for status in published.listeners {
        switch status.listener.kind {
        case .outbound(let workload): mesh.outbound[String(workload.dropFirst(8).dropLast(3))] = status.address?.port
        case .gateway(let port, _): mesh.gateways[port] = status.address?.port
        default: break
        }
      }
    }
    let ready = mesh
    let named = Dictionary(uniqueKeysWithValues: zip(names, runtimes))
    await before(named)
    let result = await blocking { body(ready) }
    try await afterwards(named)
    for runtime in runtimes { await runtime.stop() }
    withExtendedLifetime(applications) {}
    return result
  }
}
