import Primitives
import SnapshotModel

/// A Gateway address that one node at a time holds and announces on its network link.
public struct GatewayVIP: Sendable {
  public let address: String
  /// The placements of the Gateways that use this address, oldest first.
  fileprivate(set) var placements: [GatewayAPI.Placement] = []
  /// If empty, any node may hold the VIP, on the interface that is in the VIP's subnet.
  fileprivate var advertisements: [L2Advertisement] = []
  fileprivate var isAdvertised: Bool = false

  /// `namespace/name`
  public var gateways: [String] { placements.map { "\($0.gateway.namespace)/\($0.gateway.name)" } }

  /// The interfaces of a node that may carry the VIP. Empty: the one in its subnet; nil: the node may not hold it.
  public func interfaces(onNode name: NodeName, at locality: String) -> [String]? {
    guard isAdvertised else { return [] }
    let labels = Locality(parsing: locality).labels(ofNode: name)
    let selecting = advertisements.filter { $0.nodeSelectors.admit(labels) }
    if selecting.isEmpty { return nil }
    return selecting.contains { $0.interfaces.isEmpty } ? [] : selecting.flatMap(\.interfaces)
  }

  /// Whether a worker node with these granted gateways may hold the VIP. An unnamed gateway stands in for all Gateways, so its
  /// namespace decides; otherwise any grant would allow taking over the cluster's ingress.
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
  /// The labels of a node in this locality.
  public func labels(ofNode name: NodeName) -> [String: String] {
    [
      "kubernetes.io/hostname": name.string, "topology.kubernetes.io/region": region, "topology.kubernetes.io/zone": zone,
      "topology.istio.io/subzone": subzone,
    ]
  }
}

/// The pools and advertisements in force, which decide which addresses of a Gateway are VIPs.
struct AddressPools: Sendable {
  private var pools: [(meta: ObjectMeta, spec: IPAddressPool)] = []
  private var advertisements: [L2Advertisement] = []
  private let teams: Set<String>

  init(among objects: [StoredObject], teams: Set<String>) {
    self.teams = teams
    // Ignore the pools if their namespace belongs to a team, which could otherwise grant itself addresses.
    if teams.contains(IPAddressPool.namespace) { return }
    for stored in objects where stored.key.namespace == IPAddressPool.namespace {
      if case .ipAddressPool(let pool) = stored.object.spec { pools.append((stored.object.meta, pool)) }
      if case .l2Advertisement(let advertisement) = stored.object.spec { advertisements.append(advertisement) }
    }
  }

  /// The names of the pools that contain the address, regardless of which namespaces may use them.
  func names(containing address: String) -> [String] {
    let bytes = AddressForm.parse(address) ?? []
    return pools.filter { $0.spec.contains(bytes) }.map(\.meta.name).sorted()
  }

  /// The addresses of a Gateway that are VIPs.
  func vips(of placement: GatewayAPI.Placement, among objects: (ObjectKey) -> MeshObject?) -> [String] {
    guard !pools.isEmpty, !placement.addresses.isEmpty else { return [] }
    let namespace = placement.gateway.namespace
    var labels = objects(ObjectKey(kind: .namespace, namespace: "", name: namespace))?.meta.labels ?? [:]
    labels[GatewayAPI.NamespaceSelection.nameLabel] = namespace
    let open = pools.map(\.spec).filter { pool in
      let allocation = pool.allocation
      guard allocation.gatewaySelectors.admit(placement.podLabels) else { return false }
      if allocation.namespaces.contains(namespace) { return true }
      // A team may use only the pools that name its namespace explicitly.
      if teams.contains(namespace) { return false }
      return allocation.namespaceSelectors.isEmpty ? allocation.namespaces.isEmpty : allocation.namespaceSelectors.admit(labels)
    }
    var seen: Set<String> = []
    return placement.addresses.filter { address in
      let bytes = AddressForm.parse(address) ?? []
      return open.contains { $0.contains(bytes) } && seen.insert(address).inserted
    }
  }

  /// The VIPs, in the order in which they count against the cluster's limit.
  ///
  /// - Parameter placements: oldest first.
  func addresses(of placements: [GatewayAPI.Placement], among objects: (ObjectKey) -> MeshObject?) -> [GatewayVIP] {
    var found: [GatewayVIP] = []
    var positions: [String: Int] = [:]
    for placement in placements {
      for address in placement.vips {
        let position = positions[address] ?? found.count
        if positions[address] == nil {
          positions[address] = position
          found.append(GatewayVIP(address: address))
        }
        let bytes = AddressForm.parse(address) ?? []
        let containing = pools.filter { $0.spec.contains(bytes) }
        let covering = advertisements.filter { one in containing.contains { one.covers($0.meta) } }
        found[position].placements.append(placement)
        found[position].isAdvertised = !covering.isEmpty
        found[position].advertisements += covering.filter { $0.gatewaySelectors.admit(placement.podLabels) }
      }
    }
    // A VIP counts against a team's quota only if no Gateway outside the teams uses it.
    return SharedLimit.addresses.inTurn(found, teams: teams, among: objects) { address in
      let namespaces = address.placements.map(\.gateway.namespace)
      return (namespaces.first { !teams.contains($0) } ?? namespaces[0], 1)
    }
  }
}
