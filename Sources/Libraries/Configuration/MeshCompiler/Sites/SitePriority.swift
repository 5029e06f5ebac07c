import MeshObjects
import Primitives
import SnapshotModel

/// Orders the endpoints of a service that spans sites: this site while it has a healthy one, then the others, the nearest first.
struct SitePriority {
  let locality: LocalityPriority

  private struct Rank: Hashable, Comparable {
    /// Unhealthy endpoints get their own priority, or part of the healthy ones' load would spill over to the next site.
    let isDown: Bool
    let distance: Int
    let withinSite: Int

    static func < (a: Rank, b: Rank) -> Bool {
      a.isDown != b.isDown ? b.isDown : (a.distance, a.withinSite) < (b.distance, b.withinSite)
    }
  }

  func apply(to members: [EndpointCompiler.Labelled], failsOver: Bool) -> [Endpoint] {
    if let setting = locality.setting,
      setting.enabled == false || !setting.distribute.isEmpty || !setting.failover.isEmpty || !setting.failoverPriority.isEmpty
    {
      return locality.apply(to: members, failsOver: true)
    }
    var endpoints: [Endpoint] = locality.apply(to: members, failsOver: failsOver)
    let ranks: [Rank] = zip(members, endpoints).map {
      Rank(isDown: $1.health != .healthy, distance: $0.site?.distance ?? -1, withinSite: $1.priority)
    }
    let order: [Rank] = Set(ranks).sorted()
    for index in endpoints.indices { endpoints[index].priority = order.firstIndex(of: ranks[index]) ?? 0 }
    return endpoints
  }
}
