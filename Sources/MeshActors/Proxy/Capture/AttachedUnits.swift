import Capture
import Glibc
import Networking
import Primitives
import SnapshotModel
import Synchronization

struct RunningUnit {
  let facts: WorkloadFacts
  let settings: HostCaptureSettings
  let users: Set<uid_t>
}

/// An attached systemd unit as it was last registered.
public struct AttachedRecord: Codable, Hashable, Sendable {
  public let unit: String
  public let ports: [UInt16]
  let controlGroup: String
  let name: String
  let namespace: String
  let service: String?
  let serviceAccount: String
  let labels: [String: String]
  /// The address blocks and ports whose calls are not captured.
  let excluded: [String]
  let failsClosed: Bool
  /// Nil in the records of earlier versions.
  let guardsOtherPorts: Bool?
  /// The unit's `HostCaptureSettings.address`, as text.
  let address: String?
  let excludedOutbound: [String]?
  /// The application's users.
  let users: [uid_t]?

  init(_ unit: String, in group: ControlGroup, _ running: RunningUnit) {
    let (facts, settings) = (running.facts, running.settings)
    users = running.users.sorted()
    excludedOutbound = settings.exclusions.outbound.map(\.description)
    self.unit = unit
    ports = settings.inboundPorts
    controlGroup = group.description
    name = facts.name
    namespace = facts.namespace
    service = facts.service
    serviceAccount = facts.serviceAccount
    labels = facts.labels.filter { !FailoverLabels.isResult($0.key) }
    excluded = settings.exclusions.inboundBlocks + settings.exclusions.inboundPorts.map { "\($0)" }
    guardsOtherPorts = settings.guardedGroup != nil
    address = settings.address?.description
    failsClosed = settings.failsClosed
  }

  /// Nil if the record is unusable.
  var capture: HostCaptureSettings? {
    guard let group = try? ControlGroup(controlGroup),
      let exclusions = try? Exclusions(outbound: excludedOutbound ?? [], inbound: excluded)
    else { return nil }
    var settings = HostCaptureSettings(
      selector: .controlGroup(group), inboundPorts: ports, exclusions: exclusions, failsClosed: failsClosed,
      guardsOtherPorts: guardsOtherPorts == true)
    settings.address = address.flatMap { IPAddress($0) }
    return settings
  }

  /// Returns a stand-in for the unit's workload, with just enough to find its policies.
  func workload(on node: NodeName) -> WorkloadRecord {
    WorkloadRecord(
      node: node, name: name, namespace: namespace, service: service, serviceAccount: serviceAccount, labels: labels,
      address: "",
      meshAddress: "", meshPort: 0, ports: [], locality: Locality(parsing: ""), health: .leaving)
  }

  fileprivate var isStillAttached: Bool { (try? ControlGroup(controlGroup)).flatMap(AttachedUnit.owning) != nil }
}

/// A stopped systemd unit that is attached to the mesh, with its ports that no workload or node listener has taken.
public struct StoppedUnit: Sendable {
  public let unit: String
  public let ports: [UInt16]
  /// The ports at which other hosts are refused.
  public let closedPorts: [UInt16]
  /// Whether the unit is still registered, so that its ports are captured and its policies apply.
  public var isRegistered: Bool = false
}

/// Remembers this host's attached units across unit and node restarts, so that their ports stay guarded until `detach`.
public final class AttachedUnits: Sendable {
  /// The attached units, keyed by control group.
  private let records: Mutex<[String: AttachedRecord]>
  private let remember: @Sendable ([AttachedRecord]) -> Void

  public init(remembered: [AttachedRecord] = [], remember: @escaping @Sendable ([AttachedRecord]) -> Void = { _ in }) {
    records = Mutex(Dictionary(remembered.map { ($0.controlGroup, $0) }) { $1 })
    self.remember = remember
    _ = forgetDetached()
  }

  /// Saves a record of each running unit that captures inbound calls. Forgets the running units that do not, and those for
  /// which `detached` is true. Returns the remaining records whose units are not running.
  func stopped(besides running: [RunningUnit], detached: (AttachedRecord) -> Bool) -> [AttachedRecord] {
    var runningGroups: Set<String> = []
    let remaining = change { records in
      for one in running {
        guard let group = one.settings.selector.controlGroup else { continue }
        runningGroups.insert("\(group)")
        if !one.settings.capturesInbound {
          records["\(group)"] = nil
          continue
        }
        guard let unit = records["\(group)"]?.unit ?? AttachedUnit.owning(group)?.unit else { continue }
        records["\(group)"] = AttachedRecord(unit, in: group, one)
      }
      records = records.filter { !detached($0.value) }
    }
    return remaining.filter { !runningGroups.contains($0.controlGroup) }
  }

  /// The stopped units, and the services that have no process although their registration persists.
  public func withoutProcesses(besides stopped: [StoppedUnit]) -> [StoppedUnit] {
    // `controlGroup` is the unit's slice, which stays. The service's own cgroup below it exists only while the service runs.
    let withoutProcess = records.withLock { $0.values }.filter { record in
      record.unit.hasSuffix(".service") && !record.unit.hasSuffix("@.service") && !stopped.contains { $0.unit == record.unit }
        && (try? ControlGroup("\(record.controlGroup)/\(record.unit)"))?.id == nil
    }
    return stopped
      + withoutProcess.sorted { $0.unit < $1.unit }.map {
        StoppedUnit(unit: $0.unit, ports: $0.ports, closedPorts: [], isRegistered: true)
      }
  }

  /// Forgets the units that were detached by hand or while the node was down. Returns whether there were any.
  public func forgetDetached() -> Bool {
    let gone = records.withLock { $0.values }.filter { !$0.isStillAttached }
    change { records in for record in gone { records[record.controlGroup] = nil } }
    return !gone.isEmpty
  }

  @discardableResult private func change(_ body: (inout [String: AttachedRecord]) -> Void) -> [AttachedRecord] {
    records.withLock { records in
      let before = records
      body(&records)
      let sorted = records.values.sorted { $0.unit < $1.unit }
      if records != before { remember(sorted) }
      return sorted
    }
  }
}
