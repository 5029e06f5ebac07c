import Primitives
import SnapshotModel

extension GatewayAPI {
  /// The gateway workloads of the cluster.
  public struct Fleet: Sendable {
    /// The gateway workloads grouped by node, with the queried node first.
    let nodes: [[GatewaySite]]
    /// The Gateways that the Raft log dedicates to gateways of their own.
    let dedicated: Set<ObjectKey>
    public var holdings: [VIPOwnership] = []

    public init(nodes: [[GatewaySite]], dedicated: Set<ObjectKey> = []) {
      self.nodes = nodes
      self.dedicated = dedicated
    }
  }

  /// Determines where Gateways are served and which listeners lose a port conflict, by the same rules as the compiler.
  ///
  /// A "site" here is one gateway workload on one node (`GatewaySite`), not a site of a mesh that spans several. A listener is
  /// given by its index in the topology. It may be served at several sites, and win its port at one but lose it at another.
  struct Occupancy {
    /// Each Gateway's addresses on the first node that serves it.
    private(set) var addresses: [ObjectKey: [String]] = [:]

    // At each seat, a listener first meets the Istio Gateways and Ingresses of the same workload. It is spared or displaced.

    /// The seats whose port is not taken by an Istio Gateway or an Ingress.
    private(set) var spared: Set<Seat> = []
    /// The seats whose port is taken, each with the Gateway or Ingress that took it.
    private(set) var displaced: [Loss] = []
    /// By listener, the taker of its last entry in `displaced`.
    private var portTakers: [Int: ObjectKey] = [:]

    // A spared listener then competes with the node's other claims to its address and port. It is opened or outranked.

    /// The listeners that have a port on some node.
    private var opened: Set<Int> = []
    /// The listeners that lost their port to an older Gateway or an earlier listener, on some node.
    private var outranked: Set<Int> = []

    /// By listener, the last reason found why a seat does not open it. It counts only for a listener that is not in `opened`.
    private var obstacles: [Int: String] = [:]
    private let scope: GatewayScope
    private let teams: Set<String>

    /// A listener at one gateway workload.
    struct Seat: Hashable {
      /// An index into the topology's listeners.
      let listener: Int
      /// An index into the fleet's nodes.
      let node: Int
      /// An index into that node's gateway workloads.
      let site: Int
    }

    struct Loss {
      let seat: Seat
      let port: UInt16
      let taker: ObjectKey
    }

    /// A listener's or server's request for one address and port.
    private struct Claim {
      let site: Int
      let gateway: ObjectKey
      let created: UInt64
      /// An index into the topology's listeners; nil for a server of Istio's Gateway.
      let listener: Int?
    }

    /// - Parameter objects: oldest first.
    init(_ topology: Topology, _ fleet: Fleet, objects: [StoredObject], domain: String, teams: Set<String>) {
      scope = GatewayScope(among: objects)
      self.teams = teams
      // The Gateways that have gateway workloads of their own, whether those run or are all down.
      let dedicatedPlacements = topology.placements.values.filter { placement in
        fleet.dedicated.contains(placement.gateway)
          || fleet.nodes.joined().contains { placement.owns(namespace: $0.namespace, labels: $0.labels) }
      }
      let root = MeshConfiguration.of(objects.first { $0.key == MeshConfiguration.key }?.object)?.rootNamespace
      let ofIngresses = IngressRules(
        objects.filter { !teams.contains($0.key.namespace) }, domain: domain,
        rootNamespace: root ?? MeshConfiguration.key.namespace, adopted: AdoptedClasses(among: objects)
      ).objects
      let gateways = (objects + ofIngresses).filter { $0.key.kind == .gateway }.sorted(by: StoredObject.isOlder)
      let services = objects.filter { $0.key.kind == .service }
      let withOwnWorkloads = Set(dedicatedPlacements.map(\.gateway))
      for (node, sites) in fleet.nodes.enumerated() {
        for claims in claims(of: sites, on: node, topology, withOwnWorkloads, gateways, services).values {
          settle(claims, topology)
        }
      }
    }

    /// For a listener that no node opens, the Istio Gateway or Ingress that took its port.
    func taker(from listener: Int) -> ObjectKey? { opened.contains(listener) ? nil : portTakers[listener] }

    /// The listeners that no node opens, because others have their port or host.
    var excluded: Set<Int> { outranked.union(portTakers.keys).subtracting(opened) }

    /// Why no node opens a listener's port; nil when one does.
    func obstacle(to listener: Int) -> String? {
      opened.contains(listener) ? nil : obstacles[listener] ?? "no gateway serves the Gateway"
    }

    /// Returns the claims of one node's gateway workloads, by address and port. It also records the Gateways' addresses, and
    /// the listeners that an Istio Gateway or an Ingress displaces, which make no claim.
    private mutating func claims(
      of sites: [GatewaySite], on node: Int, _ topology: Topology, _ withOwnWorkloads: Set<ObjectKey>,
      _ gateways: [StoredObject],
      _ services: [StoredObject]
    ) -> [GatewayBinding: [Claim]] {
      var claims: [GatewayBinding: [Claim]] = [:]
      var served: [ObjectKey: [String]] = [:]
      for (position, site) in sites.enumerated() {
        // An external Envoy gateway listens on its own address, so it does not compete for the node's ports. The suffix keeps
        // its claims apart from all others.
        let isEnvoy: Bool = XDSRole(labels: site.labels) != nil
        let suffix = isEnvoy ? " \(position)" : ""
        func add(_ claim: Claim, _ port: UInt16, at addresses: [String], isUDP: Bool = false) {
          for address in addresses {
            claims[GatewayBinding(port: port, bind: address + suffix, isUDP: isUDP), default: []].append(claim)
          }
        }
        let servers = IstioServers(at: site, among: gateways, scope, teams: teams) { site.port(ofServer: $0, behind: services) }
        for server in servers.all {
          guard let port = server.port else { continue }
          let claim = Claim(
            site: position, gateway: IngressRules.origin(of: server.gateway), created: server.created, listener: nil)
          add(claim, port, at: server.spec.bind.map { [$0] } ?? site.addresses)
        }
        var addressesAtSite: [ObjectKey: [String]] = [:]
        for (key, placement) in topology.placements
        where placement.isServed(by: site, hasOwnGateways: withOwnWorkloads.contains(key)) {
          addressesAtSite[key] = placement.addresses(at: site)
        }
        for (index, listener) in topology.listeners.enumerated() where listener.isServed {
          if listener.spec.isUDP, isEnvoy {
            obstacles[index] = "only a node's own gateway serves UDP"
            continue
          }
          guard let addresses = addressesAtSite[listener.gateway], let placement = topology.placements[listener.gateway] else {
            continue
          }
          let port = placement.port(listener.spec.port, at: site)
          let seat = Seat(listener: index, node: node, site: position)
          if let taker = servers.holder(of: port, against: listener) {
            displaced.append(Loss(seat: seat, port: port, taker: taker))
            portTakers[index] = taker
            obstacles[index] = "\(taker) has this port, and cannot share it with the listener"
            continue
          }
          spared.insert(seat)
          let created = topology.created[listener.gateway] ?? 0
          let claim = Claim(site: position, gateway: listener.gateway, created: created, listener: index)
          add(claim, port, at: addresses, isUDP: listener.spec.isUDP)
        }
        served.merge(addressesAtSite) { first, more in first + more.filter { !first.contains($0) } }
      }
      addresses.merge(served) { first, _ in first }
      return claims
    }

    /// The workload with the oldest Gateway wins the address and port. Within it, older listeners take precedence.
    private mutating func settle(_ claims: [Claim], _ topology: Topology) {
      guard let oldest = claims.min(by: { $0.created < $1.created }) else { return }
      var granted: [Claim] = []
      for claim in claims {
        let rival = claim.site == oldest.site ? granted.first { excludes($0, claim, topology) } : oldest
        if rival == nil { granted.append(claim) }
        guard let index = claim.listener else { continue }
        if let rival {
          outranked.insert(index)
          obstacles[index] = "\(rival.gateway) has this port at the same address"
        } else {
          opened.insert(index)
        }
      }
    }

    /// Whether two listeners of one workload cannot share a port. `IstioServers` decides the conflicts with Istio's servers.
    private func excludes(_ first: Claim, _ second: Claim, _ topology: Topology) -> Bool {
      guard let one = first.listener, let other = second.listener else { return false }
      let a = topology.listeners[one].spec
      let b = topology.listeners[other].spec
      let transport = Topology.transport(a)
      guard transport == Topology.transport(b) else { return true }
      return transport == "TCP" || a.isUDP || (transport == "TLS" && a.hostname == b.hostname)
    }
  }
}
