import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Routes a probe with the proxy's own router, assuming that it meets its own non-path condition and no other.
struct ProbeRouter {
  private typealias Rule = (route: Int, match: Int?, written: RouteMatch)
  /// The rules reduced to their path matches, with their indices in `rules`.
  private typealias Table = (routes: HostRoutes, places: [Int])

  private let routes: [Route]
  private let context: RequestContext
  private let rules: [Rule]
  private var byExpression: [PathMatch?: [Int]] = [:]
  /// The rules that ask for a method, a header or a query.
  private var demanding: [Int] = []
  private lazy var plain: Table = table(of: Array(rules.indices), under: RouteMatch())
  /// Probes are sorted by condition, so caching only the latest condition's table is enough.
  private var latest: (condition: RouteMatch, table: Table)?

  init(_ routes: [Route], _ context: RequestContext) {
    self.routes = routes
    self.context = context
    rules = routes.enumerated().flatMap { index, route -> [Rule] in
      route.matches.isEmpty ? [(index, nil, RouteMatch())] : route.matches.enumerated().map { (index, $0, $1) }
    }
    for (place, rule) in rules.enumerated() {
      if rule.written.assuming(RouteMatch()) == nil {
        demanding.append(place)
      } else if let expression = rule.written.condition.path {
        byExpression[expression, default: []].append(place)
      }
    }
  }

  mutating func route(_ head: RequestHead, under condition: RouteMatch, work: inout Int) -> (route: Int, match: Int?)? {
    if latest?.condition != condition {
      let places = (byExpression[condition.path] ?? []) + (condition.assuming(RouteMatch()) == nil ? demanding : [])
      work += places.count
      latest = (condition, table(of: places.sorted(), under: condition))
    }
    let found = [plain, latest?.table].compactMap(\.self).compactMap { table in
      Router.alternative(for: head, context, among: table.routes).map { table.places[$0.route] }
    }
    return found.min().map { (rules[$0].route, rules[$0].match) }
  }

  private func table(of places: [Int], under condition: RouteMatch) -> Table {
    let met = places.compactMap { place in rules[place].written.assuming(condition).map { (place: place, rest: $0) } }
    let bare = met.map { Route(name: "", origin: nil, matches: [$0.rest], action: routes[rules[$0.place].route].action) }
    return (HostRoutes(bare), met.map(\.place))
  }
}
