import Dispatch
import Glibc
import MeshCompiler
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization

@testable import MeshObjects

/// What a node does with objects: validation, the compiler, and a proxy with one worker on loopback.
struct FuzzedNode {
  /// Small, so that drawn products reach it.
  static let budget = 8 << 20

  /// Gives each compiler an id of its own, since one proxy serves the snapshots of all.
  private static let compilers = Atomic<UInt64>(0)

  private var index = ConfigurationIndex()
  private var compiler: SnapshotCompiler
  private var revision: UInt64 = 0
  /// A workload in a namespace of its own, which no drawn object selects.
  static let probe = "probe/probe@n1"
  static let client = "default/client@n1"

  /// - Parameter backend: the port of the workloads' applications.
  init(backend: UInt16) {
    let node = must(try? NodeName("n1"))
    let locality = Locality(parsing: "r0/z")
    compiler = SnapshotCompiler(
      settings: MeshSettings(
        cluster: "fuzz", trustDomain: "cluster.local", localNode: node, localAddress: "127.0.0.1", localLocality: locality),
      id: Self.compilers.add(1, ordering: .relaxed).newValue)
    for name in ["client", "web", "other", "gateway", "probe"] {
      let isService = name == "web" || name == "other"
      compiler.put(
        WorkloadRecord(
          node: node, name: name, namespace: name == "probe" ? name : "default", service: isService ? name : nil,
          serviceAccount: name,
          labels: ["app": name, "version": "v0"], address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: backend,
          ports: isService ? [WorkloadRecord.Port(name: "http", servicePort: 80, port: backend, protocol: .http)] : [],
          locality: locality, health: .healthy, isGateway: name == "gateway"))
    }
    let providers = ["web", "other"].map {
      "{name: \($0), envoyExtAuthzHttp: {service: \($0).default.svc.cluster.local, port: 80, timeout: 1s}}"
    }
    let isAccepted = apply(
      """
      {apiVersion: v1, kind: ConfigMap,
       metadata: {name: istio, namespace: istio-system, annotations: {\(CompileBudget.annotation): '\(Self.budget >> 20)'}},
       data: {mesh: '{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, extensionProviders: [\(providers.joined(separator: ", "))]}'}}
      """)
    promise(isAccepted, "the mesh's settings are accepted")
  }

  /// - Parameter isChecked: false stores every object that can be read, as a version without the budget did.
  @discardableResult mutating func apply(_ text: String, isChecked: Bool = true) -> Bool {
    let changeSet = ChangeSet([ConfigSource(name: "", text: text)])
    guard !isChecked || !Plan(applying: changeSet, to: &index, settings: ReferenceRules.Settings()).hasErrors else {
      return false
    }
    for object in changeSet.objects {
      revision += 1
      let stored = StoredObject(object, created: index[object.key]?.created ?? revision)
      index.put(stored)
      compiler.put(stored)
    }
    return !changeSet.objects.isEmpty
  }

  /// The snapshot with everything compiled that would wait for its first request.
  mutating func compile() -> (snapshot: MeshSnapshot, isWhole: Bool) {
    let (snapshot, findings) = compiler.compile(revision: revision, registryVersion: 1)
    for index in snapshot.clusters.indices { _ = snapshot.clusters[index] }
    for port in (snapshot.outbound + snapshot.gateways.map(\.table)).flatMap(\.ports) {
      for host in port.virtualHosts { _ = host.compiled }
    }
    return (snapshot, !findings.contains { $0.reason.contains("does not fit the budget") })
  }

  /// What a node makes of the stored objects besides the snapshot.
  func report(on snapshot: MeshSnapshot) {
    let objects = index.all.sorted(by: StoredObject.isOlder)
    _ = GatewayAPI.Status(objects: objects, services: snapshot.services, domain: "cluster.local", address: "127.0.0.1")
    _ = SecretUses(objects.filter { SecretUses.kinds.contains($0.key.kind) })
    _ = CertificatePlan(objects)
    _ = compiler.exportsInTurn
  }
}

/// A proxy that serves one snapshot after another on ports of the system's choice. Like a node's, it lives as long as the process.
struct FuzzedProxy: Sendable {
  private let runtime: ProxyRuntime

  /// Bound for good and never read: names that objects make up are asked of nobody else.
  private static let nameServer: UInt16 = {
    do {
      let socket = try DatagramSocket(boundTo: .ip(.loopback, port: 0))
      return must(dup(socket.descriptor) < 0 ? nil : socket.address.port)
    } catch { fatalError("no port on loopback: \(error)") }
  }()

  init() {
    var node = FuzzedNode(backend: 1)
    runtime = must(try? ProxyRuntime(workers: 1, serving: Self.state(node.compile().snapshot, []), seed: 1))
  }

  /// The ports of the listeners, in their order.
  func serve(_ snapshot: MeshSnapshot, listeners: [ProxyListener.Kind]) -> [UInt16] {
    let state = Self.state(snapshot, listeners)
    let opened = Self.wait { [runtime] in await runtime.publish(state).listeners }
    return listeners.map { kind in must(opened.first { $0.listener.kind == kind }?.address?.port) }
  }

  private static func state(_ snapshot: MeshSnapshot, _ listeners: [ProxyListener.Kind]) -> ProxyState {
    var options = ProxyOptions()
    options.nameServers = "127.0.0.1:\(nameServer)"
    return ProxyState(
      snapshot: snapshot, listeners: listeners.map { ProxyListener($0, on: .ip(.loopback, port: 0)) }, options: options)
  }

  private static func wait<Result: Sendable>(_ body: @escaping @Sendable () async -> Result) -> Result {
    let done = DispatchSemaphore(value: 0)
    let result = Mutex<Result?>(nil)
    Task {
      let value = await body()
      result.withLock { $0 = value }
      done.signal()
    }
    done.wait()
    return must(result.withLock { $0 })
  }
}

/// What the target's own set-up needs.
func must<Value>(_ value: Value?, file: StaticString = #file, line: UInt = #line) -> Value {
  guard let value else { fatalError("the target could not be set up", file: file, line: line) }
  return value
}
