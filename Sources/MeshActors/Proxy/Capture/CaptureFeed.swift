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
  }

  package nonisolated(nonsending) func willAnnounce(
    _ served: inout ServedSnapshot, _ round: SnapshotRound, _ compiler: SnapshotCompiler
  ) async {
    let captures = round.workloads.hostCaptures
    served.capturedPorts = captures.values.flatMap(\.inboundPorts)
    served.hasDefaultDeny = !(captures.isEmpty && round.workloads.captures.isEmpty) && compiler.hasDefaultDeny
    // Packet rules must only redirect to listeners that are open.
    guard round.opensListeners else { return }
    let stopped = stoppedUnits(besides: captures, served, compiler)
    served.stoppedUnits = stopped.map(\.unit)
    await rules.apply(captures, served.snapshot, served.listeners, closing: stopped.compactMap(\.closed))
  }

  /// The attached units that do not run, each with what the packet rules have to close for it; nil if its record is unusable.
  /// A port is closed if the unit fails closed or a policy restricts access to it, unless something else listens there now.
  private func stoppedUnits(
    besides captures: [WorkloadKey: HostCaptureSettings], _ served: ServedSnapshot, _ compiler: SnapshotCompiler
  ) -> [(unit: StoppedUnit, closed: ClosedPorts?)] {
    let detached = served.followed?.endings.detached ?? []
    // A unit counts as running exactly while it has rules, since its registration starts before its registry entry and ends
    // after.
    let local = (captures.isEmpty ? [] : served.snapshot.localWorkloads).filter { $0.outboundPort != nil }
    let running = local.map { served.snapshot.workloads[$0.workload] }.compactMap { facts in
      WorkloadKey(facts).flatMap { captures[$0] }.map { (facts: facts, settings: $0) }
    }
    return units.stopped(besides: running) { detached.contains($0.workload(on: node).key) }.map { record in
      let taken =
        running.flatMap(\.settings.inboundPorts)
        + served.listeners.filter { !$0.listener.isUDP }.compactMap { $0.address?.port }
      let ports = record.ports.filter { !taken.contains($0) }
      func isClosed(_ port: UInt16) -> Bool {
        record.failsClosed || compiler.restriction(of: record.workload(on: node)).ports.contains(port)
      }
      let closed = ports.filter(isClosed)
      let unit = StoppedUnit(unit: record.unit, ports: ports, closedPorts: closed)
      guard let group = try? ControlGroup(record.controlGroup),
        let exclusions = try? Exclusions(outbound: [], inbound: record.excluded)
      else { return (unit, nil) }
      let hasListeners = record.guardsOtherPorts == true && group.id != nil && isClosed(OtherPorts.number)
      return (
        unit,
        ClosedPorts(closed, at: record.address.flatMap { IPAddress($0) }, of: group, hasListeners: hasListeners, exclusions)
      )
    }
  }
}
