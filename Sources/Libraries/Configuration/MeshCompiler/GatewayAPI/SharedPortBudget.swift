import MeshObjects

extension GatewayAPI {
  /// Gateways that one workload serves share their HTTP ports, so the wildcard routes of each stand behind the hosts of all. Workloads
  /// decide which Gateways these are, which is why validation cannot count it.
  enum SharedPortBudget {
    private struct Share {
      var hosts = 0
      var wildcardBytes = 0
    }

    /// The listeners of one port that do not fit `room` beside the older ones.
    static func excess(among listeners: [Int], _ topology: Topology, room: Int) -> Set<Int> {
      guard Set(listeners.map { topology.listeners[$0].owner }).count > 1 else { return [] }
      var own = Dictionary(listeners.map { ($0, Share()) }) { first, _ in first }
      for item in topology.attachments where own[item.listener] != nil {
        own[item.listener]?.hosts += item.hostnames.count { $0 != "*" }
        guard item.hostnames.contains(where: { $0.hasPrefix("*") }) else { continue }
        own[item.listener]?.wildcardBytes += topology.routes[item.route].rules.reduce(0) { $0 + $1.compiledBytes }
      }
      var room = room
      var excess = Set<Int>()
      var older: [String?: Share] = [:]
      for listener in listeners {
        let hostname = topology.listeners[listener].spec.hostname
        let new = own[listener] ?? Share()
        let old = older[hostname] ?? Share()
        let bytes = saturatingProduct(new.hosts, old.wildcardBytes) + saturatingProduct(old.hosts, new.wildcardBytes)
        guard bytes <= room else {
          excess.insert(listener)
          continue
        }
        room -= bytes
        older[hostname] = Share(hosts: old.hosts + new.hosts, wildcardBytes: old.wildcardBytes + new.wildcardBytes)
      }
      return excess
    }
  }
}
