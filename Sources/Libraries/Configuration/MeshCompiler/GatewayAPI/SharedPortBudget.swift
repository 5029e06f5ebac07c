import MeshObjects

extension GatewayAPI {
  /// Gateways on one workload share HTTP ports, so each one's wildcard routes are copied to the hosts of all. Validation cannot
  /// budget for this, because it depends on the running workloads.
  enum SharedPortBudget {
    private struct Share {
      var hosts = 0
      var wildcardBytes = 0
    }

    /// Returns the listeners on one port whose routes exceed the `room` budget. Older listeners take priority.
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
