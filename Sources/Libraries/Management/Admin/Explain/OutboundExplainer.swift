import AdminProtocol
import MeshActors
import Networking
import Primitives
import Proxy
import SnapshotModel
import Traffic

/// Explains the route of a workload's call. A captured workload resolves the host itself and is routed by the address; any other
/// names the host to its proxy.
struct OutboundExplainer {
  let nodeName: NodeName
  let snapshots: SnapshotPublisher
  let explainLookup: ExplainLookup
  let sender: LocalWorkload
  let snapshot: MeshSnapshot

  private var table: TCPRouteTable { snapshot.tcp[sender.outbound] }
  private var zone: MeshZone { MeshZone(table: sender.outbound, in: snapshot) }
  private var isSenderInContainer: Bool { IPAddress(sender.address).flatMap(PrivateNetworks.at)?.container != nil }

  /// - Parameter target: its `isOpaque` and `passedTo` are updated to match the route.
  func route(_ request: ExplainRequest, _ target: inout ExplainTarget) async throws -> Explanation {
    let listeners = await snapshots.serving?.listeners.map(\.listener) ?? []
    let isCaptured = listeners.contains { $0.kind == .captured(workload: snapshot.workloads[sender.workload].key) }
    var explanation: Explanation
    if isCaptured {
      // A Host header does not change where the application connects to.
      var bare = request
      bare.headers.removeAll { $0.name == "host" }
      explanation = await route(&target, capturedAt: try ExplainTarget(bare).connection)
    } else {
      explanation = await route(&target, besides: listeners)
    }
    if explanation.verdict.kind == .passthrough, let ip = target.passedTo?.ip, let port = target.passedTo?.port,
      let index = WorkloadAddresses(snapshot).workload(at: ip.description, port: port),
      case let facts = snapshot.workloads[index], facts.node != nodeName
    {
      explanation.add(
        address: "\(facts.namespace)/\(facts.name) on \(facts.node) listens at \(ip) and gets the call in plaintext; "
          + "if it is captured, its policies see a caller without an identity, which STRICT refuses")
    }
    return explanation
  }

  /// The route of a captured call: resolves the host as the application would, and routes by the first address. The explanation
  /// ends early if the host does not resolve, or is a loopback address.
  private func route(_ target: inout ExplainTarget, capturedAt called: TCPRequest) async -> Explanation {
    let host = String(decoding: called.host, as: UTF8.self)
    let workloads = WorkloadAddresses.onThisHost(snapshot)
    let addresses = await explainLookup.addresses(
      of: sender.service(aliased: host, in: snapshot, workloads) ?? host, inZone: zone)
    guard let address = addresses?.first, !address.isLoopback else {
      var explanation = explain(target, to: called)
      if let address = addresses?.first {
        explanation.end(as: .passthrough, "\(address) is a loopback address, and calls to those do not pass the mesh")
      } else if let missing = UnexportedService(called.host, port: called.port, snapshot) {
        explanation.end(as: .notFound, "the name does not resolve: \(missing.reply.body)")
      } else if isSenderInContainer {
        explanation.end(
          as: .passthrough,
          "\(host) is no name of the mesh or of this host's name servers; if the container's engine knows it, explain its address"
        )
      } else {
        let problem = addresses == nil ? "no name server has answered for \(host) in time" : "\(host) does not resolve"
        explanation.end(as: .notFound, "\(problem), so the application makes no call")
      }
      return explanation
    }
    let names = NameTable(table, in: snapshot)
    var owner = PortOwner.nobody
    if let other = workloads.nodeToAsk(about: address.description, port: called.port) {
      owner = await withCheckedContinuation { done in
        snapshots.portOwners.ask(about: .ip(address, port: called.port), of: other) { done.resume(returning: $0) }
      }
    }
    let destinations = (addresses ?? []).map {
      CapturedDestination(
        $0.bytes, text: $0.description, port: called.port, owner: $0 == address ? owner.workload : nil, in: names, workloads)
    }
    var destination = destinations[0]
    destination.request.serverName = called.serverName
    if !destination.readsRequests { target.isOpaque = true }
    let pinned = Set(destinations.filter { $0.request.host == destination.request.host }.compactMap(\.pinnedEndpoint))
    var explanation = Explanation(
      target.isOpaque ? nil : target.head, capturedAs: destination, pinnedTo: pinned, byTables: sender.outbound, snapshot)
    explanation.port = called.port
    if target.isOpaque { explanation.authority = host }
    let isCalledByName = called.address.isEmpty
    if isCalledByName {
      explanation.add(address: "\(host) resolves to \((addresses ?? []).map(\.description).joined(separator: ", "))")
    }
    if isSenderInContainer, isCalledByName, !host.contains(".") {
      explanation.add(
        address:
          "Docker answers instead if it knows \(host) as the caller itself, or as another container; then explain that address")
    }
    target.passedTo = .ip(address, port: called.port)
    return explanation
  }

  /// The route of a call that names its host to the proxy. A call to a forwarded port among `listeners` goes to the host behind
  /// that port.
  private func route(_ target: inout ExplainTarget, besides listeners: [ProxyListener]) async -> Explanation {
    var called = target.connection
    for listener in listeners where listener.address.port == called.port {
      guard let address = IPAddress(bytes: called.address),
        let behind = listener.kind.forwardTarget(listeningAt: listener.address, calledAt: address)
      else { continue }
      let request = TCPRequest(host: behind.host, port: behind.port, serverName: called.serverName)
      return explain(target, to: request, routedAs: behind.host)
    }
    let host = String(decoding: called.host, as: UTF8.self)
    if EntryLookup.needsAddresses(called, in: table, domain: snapshot.settings.domain) {
      let addresses = await explainLookup.addresses(ofOutside: host) ?? []
      let requests = addresses.map { TCPRequest(to: $0, port: called.port) }
      if let listed = requests.first(where: { EntryLookup.isListed($0, in: table) }) {
        called.host = listed.host
        called.address = listed.address
      }
    }
    var explanation = explain(target, to: called)
    guard [.passthrough, .blackHole].contains(explanation.verdict.kind) else { return explanation }
    if let missing = UnexportedService(called.host, port: called.port, snapshot) {
      explanation.end(as: .notFound, missing.reply.body, reply: missing.reply)
      if target.isOpaque { explanation.verdict.status = nil }
    }
    let outside: String? = zone.outsideName(of: host)
    if explanation.verdict.kind == .passthrough, outside == nil {
      explanation.end(
        as: .notFound, "the caller sees no service \(host) with this port, and such a name never leaves the mesh",
        reply: target.isOpaque ? nil : LocalReply(.connectFailed(.dns)))
    }
    // Skip the DNS lookup if its result cannot lead to a workload.
    if explanation.verdict.kind == .passthrough, mayBeOfWorkload(port: called.port), let outside,
      let address = await explainLookup.addresses(ofOutside: outside)?.first
    {
      target.passedTo = .ip(address, port: called.port)
    }
    return explanation
  }

  private func explain(_ target: ExplainTarget, to called: TCPRequest, routedAs host: [UInt8]? = nil) -> Explanation {
    target.isOpaque
      ? Explanation(called, in: table, fallback: snapshot.outbound[sender.outbound].fallback, snapshot)
      : Explanation(target.head, to: called, routedAs: host, byTables: sender.outbound, snapshot)
  }

  private func mayBeOfWorkload(port: UInt16) -> Bool {
    snapshot.localWorkloads.contains { $0.ports.contains { $0.port == port } }
      || snapshot.workloads.contains { $0.hostPorts.contains { $0.port == port } }
  }
}
