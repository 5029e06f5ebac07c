import Capture
import MeshCompiler
import Networking
import Primitives
import Proxy
import SnapshotModel

/// Updates the host's nftables rules from each snapshot, including the rules for stopped systemd units.
package struct CaptureFeed: SnapshotInput, SnapshotSubscriber {
  private let node: NodeName
  private let rules: HostCapture
  private let units: AttachedUnits

  package init(node: NodeName, rules: HostCapture, units: AttachedUnits) {
    self.node = node
    self.rules = rules
    self.units = units
  }

  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let captures = round.workloads.hostCaptures
    state.transparentWorkloads = Set(captures.filter(\.value.capturesInbound).keys.map(\.description))
    for (key, settings) in captures where settings.guardedGroup != nil {
      state.socketOwners["\(key)"] = SocketOwnership(isComplete: settings.address != nil, settings.owns)
    }
    let guards = WorkloadGuards(state.snapshot, round.workloads).all
    guard guards.values.joined().contains(where: { $0.guardsInbound && ($0.capture != nil || rules.canGuard) }) else { return }
    state.localCallers = LocalCallers(state.snapshot, round.workloads)
  }

  package nonisolated(nonsending) func willAnnounce(
    _ served: inout ServedSnapshot, _ round: SnapshotRound, _ compiler: SnapshotCompiler
  ) async {
    let captures = round.workloads.hostCaptures
    served.hasDefaultDeny = !(captures.isEmpty && round.workloads.captures.isEmpty) && compiler.hasDefaultDeny
    // Packet rules must only redirect to listeners that are open.
    guard round.opensListeners else { return }
    let own = served.listeners.filter { !$0.listener.isUDP }.compactMap(\.address)
    let wanted = WorkloadGuards(served.snapshot, round.workloads, besides: own)
    let canGuard: Bool = served.listeners.contains { $0.listener.kind == .capturedInbound } && rules.canGuard
    let guards = wanted.all.filter { canGuard || captures[$0.key] != nil }
    let stopped = stoppedUnits(besides: round.workloads, served, compiler)
    served.stoppedUnits = stopped.map(\.unit)
    let isLoaded: Bool = await rules.apply(
      captures, served.snapshot, served.listeners,
      guards: guards, closing: stopped.compactMap(\.closed))
    for (key, places) in wanted.places where !isLoaded || guards[key] == nil { served.unguardedPlaces[key] = places }
  }

  /// The attached units that do not run, each with what the packet rules have to close for it.
  /// A port is closed if the unit fails closed or a policy restricts access to it, unless something else listens there now.
  private func stoppedUnits(besides needs: WorkloadNeeds, _ served: ServedSnapshot, _ compiler: SnapshotCompiler)
    -> [(unit: StoppedUnit, closed: PortGuard?)]
  {
    let detached = served.followed?.endings.detached ?? []
    // A unit counts as running exactly while it has rules, since its registration starts before its registry entry and ends
    // after.
    let local = (needs.hostCaptures.isEmpty ? [] : served.snapshot.localWorkloads).filter { $0.outboundPort != nil }
    let running = local.map { served.snapshot.workloads[$0.workload] }.compactMap { facts -> RunningUnit? in
      guard let key = WorkloadKey(facts), let settings = needs.hostCaptures[key] else { return nil }
      return RunningUnit(facts: facts, settings: settings, users: needs.users[key]?.ofApplication ?? [])
    }
    return units.stopped(besides: running) { detached.contains($0.workload(on: node).key) }.map { record in
      let taken =
        running.flatMap(\.settings.inboundPorts)
        + served.listeners.filter { !$0.listener.isUDP }.compactMap { $0.address?.port }
      let ports = record.ports.filter { !taken.contains($0) }
      var closed = record.capture.flatMap { capture in
        PortGuard(
          ports, at: capture.address, users: Set(record.users ?? []), compiler.restriction(of: record.workload(on: node)),
          capture: capture)
      }
      closed?.isServed = false
      return (StoppedUnit(unit: record.unit, ports: ports, closedPorts: closed?.declared ?? []), closed)
    }
  }
}

extension LocalCallers {
  /// A captured workload is known by its processes. Any other is known by its users, who may call through its proxy port anyway.
  fileprivate init(_ snapshot: MeshSnapshot, _ needs: WorkloadNeeds) {
    var callers: [Caller] = []
    for (index, local) in snapshot.localWorkloads.enumerated() where !local.isGateway {
      guard let key = WorkloadKey(snapshot.workloads[local.workload]), needs.captures[key] == nil else { continue }
      let processes: Processes =
        switch needs.hostCaptures[key]?.selector {
        case .controlGroup(let group): .group(depth: group.components.count, group.contains(id:))
        case .user(let user): .users([user])
        case nil: .users(needs.users[key]?.ofApplication ?? [])
        }
      callers.append(Caller(localWorkload: index, identity: local.identity, processes: processes))
    }
    self.init(callers)
  }
}
