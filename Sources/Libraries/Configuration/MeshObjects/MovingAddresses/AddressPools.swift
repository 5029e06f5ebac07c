import Primitives
import SnapshotModel

/// An address of Gateways that one node at a time has, and answers for on its link.
public struct MovingAddress: Sendable {
  public let address: String
  /// Of the Gateways that name it, oldest first.
  fileprivate(set) var placements: [GatewayAPI.Placement] = []
  /// Empty: every node may hold it, at the interface of its subnet.
  fileprivate var advertisements: [L2Advertisement] = []
  fileprivate var isAdvertised: Bool = false

  /// `namespace/name`
  public var gateways: [String] { placements.map { "\($0.gateway.namespace)/\($0.gateway.name)" } }

  /// The interfaces that may have it on a node; empty: that of its subnet; nil: the node may not hold it.
  public func interfaces(onNode name: NodeName, at locality: String) -> [String]? {
    guard isAdvertised else { return [] }
    let labels = Locality(parsing: locality).labels(ofNode: name)
    let selecting = advertisements.filter { $0.nodeSelectors.admit(labels) }
    if selecting.isEmpty { return nil }
    return selecting.contains { $0.interfaces.isEmpty } ? [] : selecting.flatMap(\.interfaces)
  }

  /// Whether a worker node with these granted gateways may hold it. A gateway without a name stands in for all Gateways, so its
  /// namespace decides: else any grant would do to take a cluster's front door.
  public func mayBeHeld(byWorkerWith sites: [GatewaySite]) -> Bool {
    placements.contains { placement in
      sites.contains { site in
        [placement.gateway.namespace, GatewayDefinition.defaultNamespace].contains(site.namespace)
          && placement.isServed(by: site, hasOwnGateways: false)
      }
    }
  }
}

extension Locality {
  /// The labels of a node at this place.
  public func labels(ofNode name: NodeName) -> [String: String] {
    [
      "kubernetes.io/hostname": name.string, "topology.kubernetes.io/region": region, "topology.kubernetes.io/zone": zone,
      "topology.istio.io/subzone": subzone,
    ]
  }
}

/// The pools and advertisements in force, which decide which addresses of a Gateway move.
struct AddressPools: Sendable {
  private var pools: [(meta: ObjectMeta, spec: IPAddressPool)] = []
  private var advertisements: [L2Advertisement] = []
  private let teams: Set<String>

  init(among objects: [StoredObject], teams: Set<String>) {
    self.teams = teams
    // A team must not give itself addresses.
    if teams.contains(IPAddressPool.namespace) { return }
    for stored in objects where stored.key.namespace == IPAddressPool.namespace {
      if case .ipAddressPool(let pool) = stored.object.spec { pools.append((stored.object.meta, pool)) }
      if case .l2Advertisement(let advertisement) = stored.object.spec { advertisements.append(advertisement) }
    }
  }

  /// The names of the pools that have an address, whoever may use them.
  func names(containing address: String) -> [String] {
    let bytes = AddressForm.parse(address) ?? []
    return pools.filter { $0.spec.contains(bytes) }.map(\.meta.name).sorted()
  }

  /// The addresses of a Gateway that move.
  func moving(of placement: GatewayAPI.Placement, among objects: (ObjectKey) -> MeshObject?) -> [String] {
    guard !pools.isEmpty, !placement.addresses.isEmpty else { return [] }
    let namespace = placement.gateway.namespace
    var labels = objects(ObjectKey(kind: .namespace, namespace: "", name: namespace))?.meta.labels ?? [:]
    labels[GatewayAPI.NamespaceSelection.nameLabel] = namespace
    let open = pools.map(\.spec).filter { pool in
      let allocation = pool.allocation
      guard allocation.gatewaySelectors.admit(placement.podLabels) else { return false }
      if allocation.namespaces.contains(namespace) { return true }
      // A team has only what was given to it by name.
      if teams.contains(namespace) { return false }
      return allocation.namespaceSelectors.isEmpty ? allocation.namespaces.isEmpty : allocation.namespaceSelectors.admit(labels)
    }
    var seen: Set<String> = []
    return placement.addresses.filter { address in
      let bytes = AddressForm.parse(address) ?? []
      return open.contains { $0.contains(bytes) } && seen.insert(address).inserted
    }
  }

  /// In the order in which they get one of the cluster's places.
  ///
  /// - Parameter placements: oldest first.
  func addresses(of placements: [GatewayAPI.Placement], among objects: (ObjectKey) -> MeshObject?) -> [MovingAddress] {
    var found: [MovingAddress] = []
    var positions: [String: Int] = [:]
    for placement in placements {
      for address in placement.moving {
        let position = positions[address] ?? found.count
        if positions.updateValue(position, forKey: address) == nil { found.append(MovingAddress(address: address)) }
        let bytes = AddressForm.parse(address) ?? []
        let containing = pools.filter { $0.spec.contains(bytes) }
        let covering = advertisements.filter { one in containing.contains { one.covers($0.meta) } }
        found[position].placements.append(placement)
        found[position].isAdvertised = !covering.isEmpty
        found[position].advertisements += covering.filter { $0.gatewaySelectors.admit(placement.podLabels) }
      }
    }
    return SharedLimit.addresses.inTurn(found, teams: teams, among: objects) { address in
      let namespaces = address.placements.map(\.gateway.namespace)
      return (namespaces.first { !teams.contains($0) } ?? namespaces[0], 1)
    }
  }
}
