import AdminProtocol
import Capture
import Dispatch
import FeatureSupport
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import SnapshotModel

/// Tests with real connections that the host's firewall passes the node's traffic, and finds ports that capture leaves open.
package actor CaptureWatch: NodeComponent {
  /// An address reserved for documentation (RFC 5737), which therefore looks like a client on another host.
  private static let client: IPAddress = .v4(0xCB00_71FE)
  private static let namesMax: Int = 4
  private static let portsMax: Int = 16

  private let rules: HostCapture
  private let workloads: LocalWorkloads
  private let snapshots: SnapshotPublisher
  /// The addresses at which the last test found the redirect to the node blocked.
  private var blocked: [IPAddress] = []
  private var openSockets: [Problem] = []

  package init(rules: HostCapture, workloads: LocalWorkloads, snapshots: SnapshotPublisher) {
    self.snapshots = snapshots
    self.rules = rules
    self.workloads = workloads
  }

  package nonisolated var startPhase: StartPhase { .established }

  package func run() async {
    await Reconciler().run(after: CaptureLimits.repairInterval) {
      guard await rules.isCapturing else {
        blocked = []
        openSockets = []
        return .poll(CaptureLimits.repairInterval)
      }
      let found = await Self.tryWays(to: workloads.registrations.filter { $0.hostCapture?.capturesInbound == true })
      openSockets = Self.openSockets(besides: await workloads.registrations.compactMap(\.hostCapture))
      // The capture rules may have been removed during the test.
      blocked = await rules.isCapturing ? found : []
      return .poll(CaptureLimits.probeInterval)
    }
  }

  /// Runs the connection tests on a thread that may block.
  private static func tryWays(to servers: [WorkloadRegistration]) async -> [IPAddress] {
    let server = servers.lazy.compactMap { IPAddress($0.address) }.first { !$0.isV6 && !$0.isLoopback }
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        if let server { TransparentProxy.tryWay(to: server, as: client, at: EventLoop.monotonicNow()) }
        done.resume(returning: RedirectProbe.ofHost.blockedAddresses())
      }
    }
  }

  package func problems() async -> [Problem] {
    let captured = await workloads.registrations.filter { $0.hostCapture != nil || $0.capture != nil }
    let unguarded = (await snapshots.serving?.reachablePorts(.ofThisHost) ?? []).map {
      Problem(.openPort, $0.reason, severity: .error, remedy: ReachablePort.hint)
    }
    guard !captured.isEmpty else { return unguarded }
    var redirect = Problem(
      .captureBlocked, RedirectProbe.finding(about: blocked, in: "this host"), remedy: RedirectProbe.remedy(for: blocked))
    redirect.probed = true
    let served: ServedSnapshot? = await snapshots.serving
    let open: [WorkloadRegistration] = served.map { Self.unrestricted(captured, in: $0) } ?? []
    let notes: [Problem] = served?.hasDefaultDeny == true ? Self.openNamespaces(of: open) : Self.openedPorts(of: open)
    return unguarded + (blocked.isEmpty ? [] : [redirect]) + Self.hiddenClients(of: captured) + Self.openPorts(of: captured)
      + openSockets
      + notes
  }

  /// The callable workloads to which no ALLOW policy applies.
  private static func unrestricted(_ captured: [WorkloadRegistration], in served: ServedSnapshot) -> [WorkloadRegistration] {
    let callable = captured.filter { !$0.ports.isEmpty || ($0.otherPortKind ?? .guarded) != .guarded }
    let servers = Dictionary(callable.map { ("\($0.key)", $0) }) { first, _ in first }
    return served.snapshot.localWorkloads.compactMap { local -> WorkloadRegistration? in
      let facts = served.snapshot.workloads[local.workload]
      guard local.access.requests.allow == nil, local.accessByService.values.allSatisfy(\.requests.allowAtServices.isEmpty)
      else { return nil }
      return servers["\(facts.namespace)/\(facts.name)"]
    }
  }

  /// Reports the ports of attachments that are neither private nor known to have been open before.
  private static func openedPorts(of open: [WorkloadRegistration]) -> [Problem] {
    let ofHost = open.contains { $0.hostCapture != nil } ? ListenerTable.ofThisHost.entries() ?? [] : []
    return Dictionary(grouping: open) { "\($0.namespace)/\($0.service)" }.sorted { $0.key < $1.key }.compactMap {
      name, replicas in
      let ports: [String] = Set(replicas.flatMap { openedPorts(of: $0, besides: ofHost) }).sorted().map { "\($0)" }
      guard let first = replicas.first, !ports.isEmpty else { return nil }
      return Problem(
        .openPort,
        "all workloads of the mesh can call \(name) at port \(ports.listed(atMost: portsMax)), "
          + "past firewalls and container networks",
        severity: .info, remedy: "name all its callers: mesh-node policy allow CALLER... \(first.service) -n \(first.namespace)"
      )
    }
  }

  private static func openedPorts(of workload: WorkloadRegistration, besides ofHost: [ListenerTable.Entry]) -> Set<UInt16> {
    let labels = Dictionary(workload.labels.map { ($0.key, $0.value) }) { first, _ in first }
    func ports(with listeners: @autoclosure () -> [ListenerTable.Entry]) -> Set<UInt16> {
      let undeclared = (workload.otherPortKind ?? .guarded) == .guarded ? [] : listeners().filter { !$0.address.isLoopback }
      return Set(workload.ports.map(\.port) + undeclared.map(\.port))
    }
    if let network = workload.network, let container = network.container {
      guard container.privatePorts.isEmpty else { return [] }
      return ports(with: network.listeners?.entries() ?? []).subtracting(PublishedPorts.all(in: labels).map(\.container))
    }
    // `run` offers only the ports that it was told to.
    guard let capture = workload.hostCapture, capture.selector.controlGroup.flatMap(AttachedUnit.owning) != nil else {
      return []
    }
    let closed: [PrivatePortLabel] = PrivatePortLabel.all(in: labels)
    return ports(with: ofHost.filter(capture.owns)).subtracting(PrivatePortLabel.openPorts(in: labels))
      .filter { port in !closed.contains { $0.ports.contains(port) } }
  }

  /// Reports workloads that are open to all callers although other namespaces have a default deny.
  private static func openNamespaces(of open: [WorkloadRegistration]) -> [Problem] {
    Dictionary(grouping: open, by: \.namespace.string).sorted { $0.key < $1.key }.map { namespace, workloads in
      Problem(
        .openPort,
        "namespace \(namespace) has no default deny, so all workloads of the mesh can call "
          + "\(list(workloads.map(\.name.string))), past firewalls and container networks",
        severity: .info, remedy: "apply an AuthorizationPolicy with an empty spec there, or in the root namespace")
    }
  }

  /// Reports the ports on which a socket unit of a captured service listens past the capture, except excluded ones.
  private static func openSockets(besides captures: [HostCaptureSettings]) -> [Problem] {
    let coveredPorts = Set(captures.flatMap { $0.inboundPorts + $0.exclusions.inboundPorts })
    let open = (ListenerTable.ofThisHost.entries() ?? []).filter { !$0.address.isLoopback && !coveredPorts.contains($0.port) }
    let groups = Set(captures.compactMap(\.selector.controlGroup))
    return AttachedUnit.all.filter { !groups.isDisjoint(with: $0.optionsFile.controlGroups) }.compactMap { unit in
      let strays = Set(unit.straySockets.map(\.id))
      let ports = Set(open.filter { strays.contains($0.controlGroup) }.map { "\($0.port)" })
      guard !ports.isEmpty else { return nil }
      return Problem(
        .openPort,
        "a socket unit of \(unit.service) listens on \(list(Array(ports))), which is not captured; no policy applies there",
        remedy: "attach it again with --now")
    }
  }

  private static func list(_ names: [String]) -> String { names.sorted().listed(atMost: namesMax) }

  /// Reports the networks in which a firewall keeps the node from connecting to applications from their callers' addresses.
  private static func hiddenClients(of captured: [WorkloadRegistration]) -> [Problem] {
    let ways =
      [("this host", TransparentDialer.ofThisHost)]
      + captured.compactMap { one in one.network.map { ("\(one.key)", $0.clientAddresses) } }
    return ways.compactMap { place, way in
      let hidden = way.hiddenClients(at: EventLoop.monotonicNow())
      guard !hidden.isEmpty else { return nil }
      let listed = list(hidden.map { $0 == client ? "other hosts" : "\($0)" })
      return Problem(
        .clientAddress,
        "a firewall of \(place) drops connections that the node makes from a caller's address, so applications see "
          + "\(TransparentProxy.standIn(isV6: false)) instead of the address of \(listed)")
    }
  }

  /// Reports the ports on which a captured workload listens without having declared them, unless its other ports are handled
  /// too.
  private static func openPorts(of captured: [WorkloadRegistration]) -> [Problem] {
    let unguarded = captured.filter { $0.otherPortKind == nil }
    let ofHost = unguarded.contains { $0.hostCapture != nil } ? ListenerTable.ofThisHost.entries() ?? [] : []
    return unguarded.compactMap { workload in
      let inContainer = workload.network.flatMap { $0.container == nil ? nil : $0.listeners?.entries() } ?? []
      let listeners = (workload.hostCapture == nil ? inContainer : ofHost).filter { listener in
        !listener.address.isLoopback && !workload.ports.contains { $0.port == listener.port }
          && workload.hostCapture?.owns(listener) != false
      }
      let ports = Set(listeners.map(\.port)).sorted().map { "\($0)" }
      guard !ports.isEmpty else { return nil }
      return Problem(
        .openPort, "\(workload.key) listens on \(ports.joined(separator: ", ")), which is not captured; no policy applies there"
      )
    }
  }
}
