import MeshObjects
import Primitives

/// The destinations that compiled routes depend on. The routes stay valid while each resolves to the same result.
struct DestinationDependencies: Sendable {
  private let known: [(query: DestinationQuery, answer: DestinationAnswer)]

  /// An index, built only for many destinations, because each destination in the rules is looked up.
  private let index: Index?

  private final class Index: Sendable {
    let answers: [DestinationQuery: DestinationAnswer]
    let hostsByCluster: [String: [String]]

    init(_ known: [(query: DestinationQuery, answer: DestinationAnswer)]) {
      answers = Dictionary(known.map { ($0.query, $0.answer) }) { first, _ in first }
      hostsByCluster = Dictionary(known.map { ($0.answer.name, [$0.query.host]) }, uniquingKeysWith: +)
    }
  }

  /// Resolves each query once.
  init(_ queries: [DestinationQuery], for client: ClientScope, _ pool: inout ClusterPool) {
    known = queries.removingRepeats().map { (query: $0, answer: pool.destination($0, client: client)) }
    index = known.count > CompilerLimits.searchedDestinationsMax ? Index(known) : nil
  }

  /// Creates an empty set, for a host without rules.
  init() {
    known = []
    index = nil
  }

  /// The recorded resolution of one of these destinations.
  subscript(_ query: DestinationQuery) -> DestinationAnswer {
    if let answer = index?.answers[query] ?? known.first(where: { $0.query == query })?.answer { return answer }
    let name = ClusterPool.name(host: query.host, port: query.port ?? query.listenerPort, subset: query.subset)
    return DestinationAnswer(cluster: nil, name: name)
  }

  /// Returns the destination hosts that resolve to this cluster name, whether or not the cluster exists.
  func hosts(ofCluster name: String) -> [String] {
    index?.hostsByCluster[name] ?? known.filter { $0.answer.name == name }.map(\.query.host)
  }

  var haveUnresolved: Bool { known.contains { $0.answer.cluster == nil } }

  /// Whether every destination still resolves to the same result.
  ///
  /// - Parameter hosts: the hosts that may now resolve to other clusters, or nil if any host may.
  func areValid(for client: ClientScope, _ pool: inout ClusterPool, invalidated hosts: Set<String>?) -> Bool {
    known.allSatisfy { query, answer in
      if let hosts, !hosts.contains(query.host) { return true }
      return pool.destination(query, client: client) == answer
    }
  }

  fileprivate var hosts: some Sequence<String> { known.lazy.map(\.query.host) }
}

/// The reverse of `DestinationDependencies`: for each destination host, the hosts whose routes lead there.
struct DependentHosts {
  /// The dependent hosts are reference-counted, because a host can have routes on several ports.
  private var byDestination: [String: [String: Int]] = [:]

  /// - Parameter isService: whether `host` is a service. Every service routes to itself, so that dependency is not recorded.
  mutating func replace(_ old: DestinationDependencies?, with new: DestinationDependencies?, of host: String, isService: Bool) {
    func count(_ dependencies: DestinationDependencies, by step: Int) {
      for destination in dependencies.hosts where !isService || destination != host {
        let count = (byDestination[destination]?[host] ?? 0) + step
        byDestination[destination, default: [:]][host] = count > 0 ? count : nil
        if byDestination[destination]?.isEmpty == true { byDestination[destination] = nil }
      }
    }
    if let new { count(new, by: 1) }
    if let old { count(old, by: -1) }
  }

  func hosts(leadingTo destinations: Set<String>) -> Set<String> {
    Set(destinations.lazy.compactMap { byDestination[$0]?.keys }.joined())
  }
}
