import Primitives
import SnapshotModel

/// Compares who can reach each host and path before and after a change. `expose` and `apply` both go by it.
public struct ReachComparer {
  private typealias Place = GatewayPortTable.Place
  private typealias Entrances = [Place: HostEntrance]

  /// The result of each probe request at each listening address and port, in the order of the probes.
  private typealias Pages = [Place: [Page?]]

  /// A request that reached a destination before the change.
  private typealias Way = (place: Place, probe: Probe, page: Page)

  /// The results of the probe requests for one host, before and after the change.
  private struct Survey {
    let host: String
    let old: Entrances
    let new: Entrances
    let probes: [Probe]
    let oldPages: Pages
    let newPages: Pages
  }

  /// The most routes, rules and guards that one comparison examines, since other changes wait for it. An `expose` host takes
  /// about fifty.
  private static let workMax: Int = 500_000
  /// The most probe results of one host that are kept in memory at once, at about 1 kB each.
  private static let pagesMax: Int = 40_000
  /// The most other hosts that a message lists, since a service may be protected under hundreds of host names.
  private static let otherHostsShownMax: Int = 3

  public private(set) var result = GatewayComparison()
  private let before: GatewayPortTable
  private let after: GatewayPortTable
  private let hosts: [String]
  private let ignored: Set<String>
  private let changedRoutes: Set<String>?
  private var work: Int = 0

  /// - Parameters:
  ///   - concerned: the names and wildcards that the change can bear on.
  ///   - ignored: the namespaces whose routes are left out of the comparison.
  ///   - onlyRoutes: the changed objects if they are all routes; otherwise nil.
  public init(
    _ versions: [GatewayVersions], hosts concerned: [String], ignoring ignored: Set<String> = [], onlyRoutes: Set<String>? = nil
  ) {
    changedRoutes = onlyRoutes
    self.ignored = ignored
    before = GatewayPortTable(versions, \.before)
    after = GatewayPortTable(versions, \.after)
    let set = HostSet(concerned)
    hosts = before.hosts.union(after.hosts).union(concerned).filter(set.covers).sorted()
    for host in hosts where result.isComplete { compare(host) }
  }

  /// Sends the same probe requests to the host before and after the change, and notes the pages that close or lose a guard.
  private mutating func compare(_ host: String) {
    let old = before.entrances(of: host)
    let new = after.entrances(of: host)
    addHolders(of: host, old, new)
    // Access controls without routes matter if the host moves to another Gateway, whose routes they would have covered.
    let unrouted = old.filter { $0.value.listener.gateways != new[$0.key]?.listener.gateways }.compactMapValues(\.unroutedPage)
    let oldInUse = old.filter { key, entrance in
      entrance.routes.isEmpty ? unrouted[key] != nil : entrance.routes.contains(where: isCompared)
    }
    if oldInUse.isEmpty { return }
    let newInUse = new.filter { oldInUse[$0.key] != nil || $0.value.routes.contains(where: isCompared) }
    let oldRoutes = routes(at: oldInUse.values)
    let newRoutes = routes(at: new.values)
    let changed = changedMatches(among: oldRoutes + newRoutes, oldInUse, new)
    guard
      let probes = Probe.all(
        for: newRoutes, after: oldRoutes, below: changed, limit: Self.pagesMax / (oldInUse.count + new.count)),
      let oldPages = pages(at: oldInUse, probes, orElse: unrouted),
      let newPages = pages(at: newInUse, probes)
    else {
      result.isComplete = false
      return
    }
    let survey = Survey(host: host, old: old, new: new, probes: probes, oldPages: oldPages, newPages: newPages)
    addClosedPages(survey)
    addGains(survey)
  }

  /// The changed route matches. Nil if other requests may be affected too, or if a rewrite links their paths.
  private func changedMatches(among all: [Route], _ old: Entrances, _ new: Entrances) -> [RouteMatch]? {
    guard let changedRoutes else { return nil }
    func isChanged(_ route: Route) -> Bool { changedRoutes.contains(route.origin?.object ?? "") }
    func unchangedRoutes(_ entrance: HostEntrance?) -> [RouteOrigin?] {
      entrance?.routes.filter { !isChanged($0) }.map(\.origin) ?? []
    }
    guard old.allSatisfy({ $0.value.virtualHostName == new[$0.key]?.virtualHostName }) else { return nil }
    guard Set(old.keys).union(new.keys).allSatisfy({ unchangedRoutes(old[$0]) == unchangedRoutes(new[$0]) }),
      all.allSatisfy({ $0.rewrite?.uri == nil })
    else { return nil }
    return all.filter(isChanged).flatMap { $0.matches.isEmpty ? [RouteMatch()] : $0.matches }
  }

  private mutating func addClosedPages(_ survey: Survey) {
    for (place, index, page) in Self.listed(survey.oldPages) where page.isServed && page.domain == survey.host {
      if survey.newPages.values.contains(where: { $0[index]?.isServed == true }) { continue }
      result.closedPages[page.route] = result.closedPages[page.route] ?? survey.old[place]?.url(survey.probes[index].shownPath)
    }
  }

  /// Notes the pages that more clients can reach after the change.
  ///
  /// Each new page is compared with its predecessors: the same request at this port or at one that the host has left, the plain
  /// HTTP page that now redirects here, and any other path that used to lead to the same destination.
  private mutating func addGains(_ survey: Survey) {
    var ways: [RouteMatch: [String: [Way]]] = [:]
    for (place, index, page) in Self.listed(survey.oldPages) {
      let probe = survey.probes[index]
      for target in page.targets { ways[probe.condition, default: [:]][target, default: []].append((place, probe, page)) }
    }
    let origins = Dictionary(
      uniqueKeysWithValues: survey.new.keys.map { ($0, [$0] + Self.abandoned(for: $0, survey.old, survey.new)) })
    var urls: [GatewayComparison.Gain: Set<String>] = [:]
    for (place, index, page) in Self.listed(survey.newPages) {
      guard let entrance = survey.new[place] else { continue }
      let probe = survey.probes[index]
      var predecessors = (origins[place] ?? []).compactMap { survey.oldPages[$0]?[index] }
      if entrance.listener.role.isTLS, survey.oldPages[place]?[index]?.route != page.route {
        predecessors += Self.redirected(at: index, survey)
      }
      for target in page.targets where !predecessors.contains(where: { $0.targets.contains(target) }) {
        let earlierWays = (ways[probe.condition]?[target] ?? []).filter { $0.place == place || $0.page.domain == survey.host }
        predecessors += Self.bypassed(earlierWays, by: page, at: probe)
      }
      for predecessor in predecessors {
        let losses = page.losses(since: predecessor)
        if losses.isEmpty { continue }
        var gain = GatewayComparison.Gain(
          host: survey.host, audience: page.audience, losses: losses, gateways: predecessor.gateways)
        gain.login = page.login
        urls[gain, default: []].insert(entrance.url(probe.shownPath))
      }
    }
    let gains = urls.map { found, urlsOfGain in
      var gain = found
      gain.urls = urlsOfGain.sorted()
      return gain
    }
    result.gains += gains.sorted { ($0.pages, $0.audience) < ($1.pages, $1.audience) }
  }

  /// The plain HTTP pages that redirect to HTTPS after the change.
  private static func redirected(at index: Int, _ survey: Survey) -> [Page] {
    let redirecting = survey.newPages.filter { $0.value[index]?.guards.first?.check == .https }
    return redirecting.compactMap { survey.oldPages[$0.key]?[index] }.filter(\.isServed)
  }

  /// Returns an earlier path to the page if the new path or port is less protected than all the earlier ones.
  private static func bypassed(_ ways: [Way], by page: Page, at probe: Probe) -> ArraySlice<Page> {
    let needed = ways.map { $0.page.moved(from: $0.probe, to: probe) }
    return needed.allSatisfy { !page.losses(since: $0).isEmpty } ? needed.prefix(1) : []
  }

  private static func listed(_ pages: Pages) -> [(place: Place, index: Int, page: Page)] {
    pages.sorted { $0.key < $1.key }.flatMap { place, all in
      all.enumerated().compactMap { index, page in page.map { (place, index, $0) } }
    }
  }

  private func routes(at entrances: some Sequence<HostEntrance>) -> [Route] { entrances.flatMap(\.routes).filter(isCompared) }
  private func isCompared(_ route: Route) -> Bool { !ignored.contains(route.origin?.namespace ?? "") }

  /// Evaluates the probe requests at each listener. Returns nil if that exceeds the work limit.
  private mutating func pages(at entrances: Entrances, _ probes: [Probe], orElse unrouted: [Place: Page] = [:]) -> Pages? {
    var found: Pages = [:]
    for (place, entrance) in entrances {
      for probe in probes {
        guard work + entrance.work < Self.workMax else { return nil }
        found[place, default: []].append(entrance.page(probe) ?? unrouted[place])
      }
      work += entrance.work
    }
    return found
  }

  /// The ports from which the host has moved to this one. Their access controls must still apply here.
  private static func abandoned(for place: Place, _ old: Entrances, _ new: Entrances) -> [Place] {
    guard let listener = new[place]?.listener, listener.gateways != old[place]?.listener.gateways else { return [] }
    return old.filter { otherPlace, entrance in
      guard otherPlace != place, entrance.listener.role.isTLS == listener.role.isTLS else { return false }
      // The host has left a TLS port if the Gateways there have changed, and a plaintext port if it is no longer served there.
      return listener.role.isTLS ? entrance.listener.gateways != new[otherPlace]?.listener.gateways : new[otherPlace] == nil
    }.map(\.key)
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

  /// The result, including the checks that need the routes of all hosts.
  public var resultAmongAllHosts: GatewayComparison {
    var whole = result
    whole.withdrawnRoutes = before.routes.subtracting(after.routes).sorted()
    // Find the services that another host protects with a guard that they lack at the compared hosts.
    var firstPageByService: [String: (host: String, guards: [PageGuard])] = [:]
    for host in hosts {
      for (service, page) in pages(of: host, leadingTo: nil) {
        firstPageByService[service] = firstPageByService[service] ?? (host, page.guards)
      }
    }
    var sentences: Set<String> = []
    for other in after.hosts.subtracting(hosts) where !firstPageByService.isEmpty {
      for (service, page) in pages(of: other, leadingTo: Set(firstPageByService.keys)) {
        // Skip a host that has its own access controls, since the difference is intentional.
        guard let (host, guardsHere) = firstPageByService[service],
          guardsHere.allSatisfy({ $0.conditions.isEmpty || page.guards.contains($0) }),
          let lacking = page.guards.first(where: { !$0.conditions.isEmpty && !guardsHere.contains($0) })
        else { continue }
        sentences.insert("\(lacking.owner) protects \(service.prefix { $0 != "." }) at \(other), but not at \(host)")
      }
    }
    whole.unguardedNames = Array(sentences.sorted().prefix(Self.otherHostsShownMax))
    return whole
  }

  /// The host's pages after the change, on the routes to any of `services`, or on all routes if that is nil.
  private func pages(of host: String, leadingTo services: Set<String>?) -> [(service: String, page: Page)] {
    after.entrances(of: host).sorted { $0.key < $1.key }.flatMap { _, entrance -> [(service: String, page: Page)] in
      let routes = routes(at: [entrance]).filter { route in
        guard let services else { return true }
        return route.services.contains(where: services.contains)
      }
      let probes = routes.isEmpty ? [] : Probe.all(for: routes, limit: Self.pagesMax) ?? []
      return probes.compactMap(entrance.page).flatMap { page in page.services.map { ($0, page) } }
    }
  }
}
