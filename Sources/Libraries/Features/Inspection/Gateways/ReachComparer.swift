import SnapshotModel

/// Compares who can reach each host and path before and after a change. `expose` and `apply` both go by it.
public struct ReachComparer {
  private typealias Entrances = [GatewayPortTable.Place: HostEntrance]

  /// The routes, rules and guards that one comparison looks at, since other changes wait for it. A host of `expose` takes
  /// about fifty.
  private static let workMax: Int = 500_000

  public private(set) var result: GatewayComparison = .init()
  private let before: GatewayPortTable
  private let after: GatewayPortTable
  private let hosts: [String]
  private var work: Int = 0

  /// - Parameter concerned: the names and wildcards that the change can bear on.
  public init(_ versions: [GatewayVersions], hosts concerned: [String]) {
    before = GatewayPortTable(versions, \.before)
    after = GatewayPortTable(versions, \.after)
    let set = HostSet(concerned)
    hosts = before.hosts.union(after.hosts).union(concerned).filter(set.covers).sorted()
    for host in hosts where result.isComplete { compare(host) }
  }

  private mutating func compare(_ host: String) {
    let old = before.entrances(of: host)
    let new = after.entrances(of: host)
    var pages: [GatewayComparison.Gain: Set<String>] = [:]
    let abandoned = old.filter { place, entrance in
      entrance.listener.role.isTLS ? entrance.listener.gateways != new[place]?.listener.gateways : new[place] == nil
    }
    for (place, entrance) in new where !entrance.routes.isEmpty {
      // A host that moves to another port or address has to bring its guards along.
      let moved = abandoned.filter { other, former in
        other != place && former.listener.role.isTLS == entrance.listener.role.isTLS
          && entrance.listener.gateways != old[place]?.listener.gateways
      }
      for former in [old[place]].compactMap(\.self) + moved.values where !former.routes.isEmpty {
        compare(former, entrance, of: host, into: &pages)
      }
    }
    let gains = pages.map { found, urls in
      var gain = found
      gain.urls = urls.sorted()
      return gain
    }
    result.gains += gains.sorted { ($0.pages, $0.audience) < ($1.pages, $1.audience) }
    addHolders(of: host, old, new)
  }

  private mutating func compare(
    _ old: HostEntrance, _ new: HostEntrance, of host: String, into pages: inout [GatewayComparison.Gain: Set<String>]
  ) {
    defer { work += old.work + new.work }
    guard let probes = Probe.all(for: old.routes + new.routes, limit: Self.workMax - work) else {
      return result.isComplete = false
    }
    var found: [(probe: Probe, old: Page?, new: Page?)] = []
    var byTarget: [RouteMatch: [String: [Page]]] = [:]
    for probe in probes {
      guard work + old.work + new.work < Self.workMax else { return result.isComplete = false }
      let former = old.page(probe)
      found.append((probe, former, new.page(probe)))
      guard let former else { continue }
      for target in former.targets { byTarget[probe.condition, default: [:]][target, default: []].append(former) }
    }
    for case (let probe, let former, let page?) in found {
      // A second path to a page must not be more open than all that led there before.
      let ways = page.targets.filter { former?.targets.contains($0) != true }.compactMap { byTarget[probe.condition]?[$0] }
      let bypassed = ways.filter { $0.allSatisfy { !page.losses(since: $0).isEmpty } }.map { $0[0] }
      for earlier in [former].compactMap(\.self) + bypassed {
        let losses = page.losses(since: earlier)
        if losses.isEmpty { continue }
        let gain = GatewayComparison.Gain(host: host, audience: page.audience, losses: losses, gateways: earlier.gateways)
        pages[gain, default: []].insert(new.url(probe.shownPath))
      }
    }
  }

  private mutating func addHolders(of host: String, _ old: Entrances, _ new: Entrances) {
    func server(_ entrance: HostEntrance?) -> GatewayListener? {
      entrance?.listener.role.isTLS == true ? entrance?.listener : nil
    }
    for place in Set(old.keys).union(new.keys).sorted() where server(old[place]) != nil || server(new[place]) != nil {
      let next = server(new[place])
      result.holders.append(
        GatewayComparison.Holder(
          host: host, before: server(old[place])?.gateways.first, after: next?.gateways.first,
          fallsToWildcard: next?.serverNames.contains(ServerNamePattern(host)) == false))
    }
  }

  // MARK: Other hosts

  /// The result with what takes a look at the routes of all hosts.
  public var resultAmongAllHosts: GatewayComparison {
    var whole = result
    whole.withdrawnRoutes = before.routes.subtracting(after.routes).sorted()
    var open: [String: (host: String, shared: [PageGuard])] = [:]
    for host in hosts {
      for (service, page) in pages(of: host, leadingTo: nil) { open[service] = open[service] ?? (host, page.guards) }
    }
    var sentences: Set<String> = []
    for other in after.hosts.subtracting(hosts) where !open.isEmpty {
      for (service, page) in pages(of: other, leadingTo: Set(open.keys)) {
        // A host with a guard of its own is meant to differ.
        guard let (host, shared) = open[service], shared.allSatisfy({ $0.conditions.isEmpty || page.guards.contains($0) }),
          let lacking = page.guards.first(where: { !$0.conditions.isEmpty && !shared.contains($0) })
        else { continue }
        sentences.insert("\(lacking.owner) guards \(service.prefix { $0 != "." }) at \(other), but not at \(host)")
      }
    }
    whole.unguardedNames = sentences.sorted()
    return whole
  }

  private func pages(of host: String, leadingTo services: Set<String>?) -> [(service: String, page: Page)] {
    after.entrances(of: host).sorted { $0.key < $1.key }.flatMap { _, entrance -> [(service: String, page: Page)] in
      let routes = entrance.routes.filter { services?.isDisjoint(with: $0.services) != true }
      let probes = routes.isEmpty ? [] : Probe.all(for: routes, limit: Self.workMax) ?? []
      return probes.compactMap(entrance.page).flatMap { page in page.services.map { ($0, page) } }
    }
  }
}
