import SnapshotModel

extension GatewayAPI {
  /// The gateway workloads of the cluster.
  public struct Fleet: Sendable {
    /// By node; that of the node that is asked comes first.
    let nodes: [[GatewaySite]]
    /// Names of services whose workloads were a Gateway's own gateways, and are all down.
    let absentHosts: Set<String>
    public var holdings: [AddressHolding] = []

    public init(nodes: [[GatewaySite]], absentHosts: Set<String> = []) {
      self.nodes = nodes
      self.absentHosts = absentHosts
    }
  }

  /// Where Gateways are served, and which of their listeners find their port taken. The compiler of each node decides by the same rules.
  struct Occupancy {
    /// Of the first node that serves each Gateway.
    private(set) var addresses: [ObjectKey: [String]] = [:]
    /// Indices of the topology's listeners that have a port on some node.
    private var opened: Set<Int> = []
    private var obstacles: [Int: String] = [:]
    private let scope: GatewayScope

    private struct Claim {
      let site: Int
      let gateway: ObjectKey
      let created: UInt64
      /// An index into the topology's listeners; nil for a server of Istio's Gateway.
      let listener: Int?
    }

    /// - Parameter objects: oldest first.
    init(_ topology: Topology, _ fleet: Fleet, objects: [StoredObject], domain: String) {
      scope = GatewayScope(among: objects)
      let owning = topology.placements.values.filter { placement in
        placement.ownHosts(domain: domain).contains { fleet.absentHosts.contains($0) }
          || fleet.nodes.joined().contains { placement.owns(namespace: $0.namespace, labels: $0.labels) }
      }
      let others = objects.filter { $0.key.kind == .gateway || $0.key.kind == .service }
      let keys = Set(owning.map(\.gateway))
      for sites in fleet.nodes {
        for claims in claims(of: sites, topology, keys, others).values { settle(claims, topology) }
      }
    }

    /// Why no node opens a listener's port; nil when one does.
    func obstacle(to listener: Int) -> String? {
      opened.contains(listener) ? nil : obstacles[listener] ?? "no gateway serves the Gateway"
    }

    private mutating func claims(
      of sites: [GatewaySite], _ topology: Topology, _ owning: Set<ObjectKey>, _ others: [StoredObject]
    ) -> [GatewayPlace: [Claim]] {
      var claims: [GatewayPlace: [Claim]] = [:]
      var served: [ObjectKey: [String]] = [:]
      for (position, site) in sites.enumerated() {
        // An Envoy opens its ports on an address of its own.
        let suffix = XDSRole(labels: site.labels) == nil ? "" : " \(position)"
        func add(_ claim: Claim, _ port: UInt16, at addresses: [String], isUDP: Bool = false) {
          for address in addresses {
            claims[GatewayPlace(port: port, bind: address + suffix, isUDP: isUDP), default: []].append(claim)
          }
        }
        for stored in others {
          guard case .gateway(let gateway) = stored.object.spec,
            scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
          else { continue }
          let claim = Claim(site: position, gateway: stored.key, created: stored.created, listener: nil)
          for server in gateway.servers {
            add(claim, site.port(ofServer: server.port, behind: others), at: server.bind.map { [$0] } ?? site.addresses)
          }
        }
        var here: [ObjectKey: [String]] = [:]
        for (key, placement) in topology.placements where placement.isServed(by: site, hasOwnGateways: owning.contains(key)) {
          here[key] = placement.addresses(at: site)
        }
        for (index, listener) in topology.listeners.enumerated() where listener.isServed {
          if listener.spec.isUDP, !suffix.isEmpty {
            obstacles[index] = "only a node's own gateway serves UDP"
            continue
          }
          guard let addresses = here[listener.gateway], let placement = topology.placements[listener.gateway] else { continue }
          let created = topology.created[listener.gateway] ?? 0
          let claim = Claim(site: position, gateway: listener.gateway, created: created, listener: index)
          add(claim, placement.port(listener.spec.port, at: site), at: addresses, isUDP: listener.spec.isUDP)
        }
        served.merge(here) { first, more in first + more.filter { !first.contains($0) } }
      }
      addresses.merge(served) { first, _ in first }
      return claims
    }

    /// The workload with the oldest Gateway has the address and port. There Istio's Gateways come first, then the others by age.
    private mutating func settle(_ claims: [Claim], _ topology: Topology) {
      guard let oldest = claims.min(by: { $0.created < $1.created }) else { return }
      var held: [Claim] = []
      for claim in claims {
        let rival = claim.site == oldest.site ? held.first { excludes($0, claim, topology) } : oldest
        if rival == nil { held.append(claim) }
        guard let index = claim.listener else { continue }
        if let rival {
          obstacles[index] = "\(rival.gateway) has this port at the same address"
        } else {
          opened.insert(index)
        }
      }
    }

    private func excludes(_ first: Claim, _ second: Claim, _ topology: Topology) -> Bool {
      guard let one = first.listener, let other = second.listener else { return second.listener != nil }
      let (a, b) = (topology.listeners[one].spec, topology.listeners[other].spec)
      let transport = Topology.transport(a)
      return transport != Topology.transport(b) || transport == "TCP" || a.isUDP
        || transport == "TLS" && a.hostname == b.hostname
    }
  }
}
