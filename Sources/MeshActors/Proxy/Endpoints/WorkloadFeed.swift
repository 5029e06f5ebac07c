import Membership
import Networking
import Primitives
import SnapshotModel

/// Turns registry states into incremental changes of workload records, so that only changed entries cost work.
struct WorkloadFeed {
  /// The facts beside the registry that workload records depend on.
  struct Surroundings: Equatable {
    /// Members that are alive, and that this node can connect to.
    var live: Set<NodeName> = []
    /// The address at which each node is reached.
    var addresses: [NodeName: String] = [:]
    /// All addresses of each node.
    var hosts: [NodeName: [String]] = [:]
    /// The floating addresses that each node holds.
    var floating: [NodeName: [String]] = [:]
    /// Outbound ports of this node's workloads.
    var outboundPorts: [WorkloadKey: UInt16] = [:]
    /// This node's containers, by the addresses in their registry entries.
    var containers: [IPAddress: ContainerInterfaces] = [:]
    /// Accounts of this node's workloads that have no valid certificate.
    var uncertified: Set<AccountKey> = []
  }

  enum Change {
    case everything([WorkloadRecord])
    /// Keys of records that are gone, and records that are new or may have changed.
    case some(gone: [String], put: [WorkloadRecord])
  }

  private let local: NodeName
  private let translation: (dialled: String, own: String)?
  private var mark: UInt64?
  private var surroundings = Surroundings()
  private var meshPorts: [NodeName: UInt16] = [:]

  init(local: NodeName, translation: (dialled: String, own: String)? = nil) {
    self.local = local
    self.translation = translation
  }

  /// Returns the records that have changed since the last call.
  mutating func change(to registry: Registry, in new: Surroundings) -> Change {
    let old = surroundings
    surroundings = new
    defer { mark = registry.changeMark }
    guard let mark, let changed = registry.keysChanged(since: mark) else {
      meshPorts = Dictionary(registry.nodes.map { ($0.owner, $0.entry.meshPort) }) { first, _ in first }
      return .everything(registry.workloads(live: new.live).map { record($0) })
    }
    var keys = changed.filter { $0.kind == .workload }
    for owner in owners(concernedBy: changed, registry, old, new) { keys.formUnion(registry.workloadKeys(of: owner)) }
    var gone: [String] = []
    var put: [WorkloadRecord] = []
    for key in keys.sorted() {
      if let placed = registry.workload(key, live: new.live) {
        put.append(record(placed))
      } else {
        gone.append("\(key.namespace)/\(key.name)@\(key.owner)")
      }
    }
    return .some(gone: gone, put: put)
  }

  /// Returns the nodes whose workloads all need new records, because something about the node has changed.
  private mutating func owners(
    concernedBy changed: Set<RegistryKey>, _ registry: Registry, _ old: Surroundings, _ new: Surroundings
  ) -> Set<NodeName> {
    var owners: Set<NodeName> = old.live == new.live ? [] : old.live.symmetricDifference(new.live)
    owners.formUnion(Self.differences(old.addresses, new.addresses) + Self.differences(old.hosts, new.hosts))
    owners.formUnion(Self.differences(old.floating, new.floating))
    if old.outboundPorts != new.outboundPorts || old.uncertified != new.uncertified || old.containers != new.containers {
      owners.insert(local)
    }
    // A node's registry entry is rewritten often, but its port information rarely changes.
    for key in changed where key.kind == .node {
      var port: UInt16?
      if case .node(let entry)? = registry.entry(key)?.content { port = entry.meshPort }
      if meshPorts[key.owner] != port { owners.insert(key.owner) }
      meshPorts[key.owner] = port
    }
    return owners
  }

  private static func differences<Value: Equatable>(_ old: [NodeName: Value], _ new: [NodeName: Value]) -> [NodeName] {
    old == new ? [] : new.filter { old[$0.key] != $0.value }.map(\.key) + old.keys.filter { new[$0] == nil }
  }

  private func record(_ placed: Registry.PlacedWorkload) -> WorkloadRecord {
    let key = WorkloadKey(namespace: placed.entry.namespace, name: placed.entry.name)
    var record = WorkloadRecord(
      placed, meshAddress: surroundings.addresses[placed.owner] ?? placed.entry.address,
      outboundPort: placed.owner == local ? surroundings.outboundPorts[key] : nil)
    record.nodeAddresses = placed.provenHost.map { [$0] } ?? surroundings.hosts[placed.owner] ?? []
    record.floatingAddresses = surroundings.floating[placed.owner] ?? []
    if placed.owner == local, let container = IPAddress(record.address).flatMap({ surroundings.containers[$0] }) {
      record.containerNetworks = container.addresses
      record.privatePortsOfContainer = container.privatePorts
    }
    // Behind NAT, the registry entries of this node's gateways carry the public address that others dial.
    if placed.owner == local, let (dialled, own) = translation {
      record.nodeAddresses = record.nodeAddresses.map { $0 == dialled ? own : $0 }
      if record.address == dialled { record.address = own }
    }
    // Calls within a node need no certificate, so a workload that has lost its certificate is still a last resort.
    let account = AccountKey(namespace: placed.entry.namespace, serviceAccount: placed.entry.serviceAccount)
    if placed.owner == local, record.health == .unhealthy, surroundings.uncertified.contains(account) {
      record.health = .unreachable
    }
    return record
  }
}
