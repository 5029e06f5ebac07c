import SnapshotModel

/// Compares who can reach each host and path before and after a change. `expose` and `apply` both go by it.
public struct ReachComparer {
  private typealias Entrances = [GatewayPortTable.Place: HostEntrance]

  /// For each place, parallel to the probes.
  private typealias Pages = [GatewayPortTable.Place: [Page?]]

  /// The routes, rules and guards that one comparison looks at, since other changes wait for it. A host of `expose` takes
  /// about fifty.
  private static let workMax: Int = 500_000
  /// A service may be guarded under hundreds of names.
  private static let otherHostsShownMax: Int = 3

  public private(set) var result: GatewayComparison = .init()
  private let before: GatewayPortTable
  private let after: GatewayPortTable
  private let hosts: [String]
  private let ignored: Set<String>
  private var work: Int = 0

  /// - Parameters:
  ///   - concerned: the names and wildcards that the change can bear on.
  ///   - ignored: namespaces whose routes have no say in it.
  public init(_ versions: [GatewayVersions], hosts concerned: [String], ignoring ignored: Set<String> = []) {
    self.ignored = ignored
    before = GatewayPortTable(versions, \.before)
    after = GatewayPortTable(versions, \.after)
    let set = HostSet(concerned)
    hosts = before.hosts.union(after.hosts).union(concerned).filter(set.covers).sorted()
    for host in hosts where result.isComplete { compare(host) }
  }

  private mutating func compare(_ host: String) {
    let old = before.entrances(of: host)
    let new = after.entrances(of: host)
    addHolders(of: host, old, new)
    let earlier = old.filter { !routes(at: [$0.value]).isEmpty }
    if earlier.isEmpty { return }
    guard let probes = Probe.all(for: routes(at: new.values), after: routes(at: earlier.values), limit: Self.workMax - work),
      let oldPages = pages(at: earlier, probes),
      let newPages = pages(at: new.filter { earlier[$0.key] != nil || !routes(at: [$0.value]).isEmpty }, probes)
    else { return result.isComplete = false }
    var ways: [RouteMatch: [String: [(place: GatewayPortTable.Place, probe: Probe, page: Page)]]] = [:]
    for (place, all) in oldPages.sorted(by: { $0.key < $1.key }) {
      for case (let index, let page?) in all.enumerated() {
        for target in page.targets {
          ways[probes[index].condition, default: [:]][target, default: []].append((place, probes[index], page))
        }
        guard page.isServed, page.domain == host, !newPages.values.contains(where: { $0[index]?.isServed == true }) else {
          continue
        }
        result.closedPages[page.route] = result.closedPages[page.route] ?? old[place]?.url(probes[index].shownPath)
      }
    }
    var urls: [GatewayComparison.Gain: Set<String>] = [:]
    for (place, entrance) in new {
      let origins = [place] + Self.abandoned(for: place, old, new)
      for case (let index, let page?) in (newPages[place] ?? []).enumerated() {
        let probe = probes[index]
        var formers = origins.compactMap { oldPages[$0]?[index] }
        if entrance.listener.role.isTLS, oldPages[place]?[index]?.route != page.route {
          // The clients of a plain page that now redirects to HTTPS come here.
          let redirecting = newPages.filter { $0.value[index]?.guards.first?.check == .https }
          formers += redirecting.compactMap { oldPages[$0.key]?[index] }.filter(\.isServed)
        }
        // A further path or port to a page must not be more open than all that led there before.
        for target in page.targets where !formers.contains(where: { $0.targets.contains(target) }) {
          let known = (ways[probe.condition]?[target] ?? []).filter { $0.place == place || $0.page.domain == host }
          let needed = known.map { $0.page.moved(from: $0.probe, to: probe) }
          if needed.allSatisfy({ !page.losses(since: $0).isEmpty }) { formers += needed.prefix(1) }
        }
        for former in formers {
          let losses = page.losses(since: former)
          if losses.isEmpty { continue }
          var gain = GatewayComparison.Gain(host: host, audience: page.audience, losses: losses, gateways: former.gateways)
          gain.login = page.login
          urls[gain, default: []].insert(entrance.url(probe.shownPath))
        }
      }
    }
    add(urls)
  }

  private func routes(at entrances: some Sequence<HostEntrance>) -> [Route] {
    entrances.flatMap(\.routes).filter { !ignored.contains($0.origin?.namespace ?? "") }
  }

  /// Nil where that takes too much work.
  private mutating func pages(at entrances: Entrances, _ probes: [Probe]) -> Pages? {
    var found: Pages = [:]
    for (place, entrance) in entrances {
      for probe in probes {
        guard work + entrance.work < Self.workMax else { return nil }
        found[place, default: []].append(entrance.page(probe))
      }
      work += entrance.work
    }
    return found
  }

  /// The places that the host leaves while it comes to this one. It has to bring their guards along.
  private static func abandoned(for place: GatewayPortTable.Place, _ old: Entrances, _ new: Entrances) -> [GatewayPortTable
    .Place]
  {
    guard let listener = new[place]?.listener, listener.gateways != old[place]?.listener.gateways else { return [] }
    return old.filter { other, former in
      other != place && former.listener.role.isTLS == listener.role.isTLS
        && (listener.role.isTLS ? former.listener.gateways != new[other]?.listener.gateways : new[other] == nil)
    }.map(\.key)
  }

  private mutating func add(_ urls: [GatewayComparison.Gain: Set<String>]) {
    let gains = urls.map { found, own in
      var gain = found
      gain.urls = own.sorted()
      return gain
    }
    result.gains += gains.sorted { ($0.pages, $0.audience) < ($1.pages, $1.audience) }
  }

  private mutating func addHolders(of host: String, _ old: Entrances, _ new: Entrances) {
    for place in Set(old.keys).union(new.keys).sorted() {
      result.holders.append(
        GatewayComparison.Holder(
          isSecure: (new[place] ?? old[place])?.listener.role.isTLS == true, host: host, before: old[place]?.holder,
          after: new[place]?.holder, fallsToWildcard: new[place]?.isOfWildcard == true))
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
    whole.unguardedNames = Array(sentences.sorted().prefix(Self.otherHostsShownMax))
    return whole
  }

  private func pages(of host: String, leadingTo services: Set<String>?) -> [(service: String, page: Page)] {
    after.entrances(of: host).sorted { $0.key < $1.key }.flatMap { _, entrance -> [(service: String, page: Page)] in
      let routes = routes(at: [entrance]).filter { services?.isDisjoint(with: $0.services) != true }
      let probes = routes.isEmpty ? [] : Probe.all(for: routes, limit: Self.workMax) ?? []
      return probes.compactMap(entrance.page).flatMap { page in page.services.map { ($0, page) } }
    }
  }
}
