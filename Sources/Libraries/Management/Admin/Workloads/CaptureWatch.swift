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
    return unguarded + (blocked.isEmpty ? [] : [redirect]) + Self.hiddenClients(of: captured) + Self.openPorts(of: captured)
      + openSockets
      + (await snapshots.serving.map { Self.openNamespaces(of: captured, in: $0) } ?? [])
  }

  /// Reports workloads that are unexpectedly open to all callers: alongside a default deny, or on unpublished ports.
  private static func openNamespaces(of captured: [WorkloadRegistration], in served: ServedSnapshot) -> [Problem] {
    let callable = captured.filter { !$0.ports.isEmpty || ($0.otherPortKind ?? .guarded) != .guarded }
    let servers = Dictionary(callable.map { ("\($0.key)", $0) }) { first, _ in first }
    let open = served.snapshot.localWorkloads.compactMap { local -> WorkloadFacts? in
      let facts = served.snapshot.workloads[local.workload]
      guard local.access.requests.allow == nil, local.accessByService.values.allSatisfy(\.requests.allowAtServices.isEmpty),
        let server = servers["\(facts.namespace)/\(facts.name)"]
      else { return nil }
      let published = Set(PublishedPorts.all(in: facts.labels).map(\.container))
      let offersUnpublished =
        server.network?.container?.privatePorts == [] && !published.isSuperset(of: server.ports.map(\.port))
      return served.hasDefaultDeny || offersUnpublished ? facts : nil
    }
    return Dictionary(grouping: open, by: \.namespace).sorted { $0.key < $1.key }.map { namespace, workloads in
      Problem(
        .openPort,
        "namespace \(namespace) has no default deny, so all workloads of the mesh can call \(list(workloads.map(\.name))), "
          + "past firewalls and container networks",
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
