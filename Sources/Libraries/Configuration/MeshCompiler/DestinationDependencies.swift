import MeshObjects

/// Destinations that something compiled leads to, and where each led: it is valid while they lead there.
struct DestinationDependencies: Sendable {
  private let known: [(query: DestinationQuery, answer: DestinationAnswer)]

  /// Only where there are many: every destination of the rules is looked up.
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

  /// Of what has no rules.
  init() {
    known = []
    index = nil
  }

  /// Where a destination leads that is among them.
  subscript(_ query: DestinationQuery) -> DestinationAnswer {
    if let answer = index?.answers[query] ?? known.first(where: { $0.query == query })?.answer { return answer }
    let name = ClusterPool.name(host: query.host, port: query.port ?? query.listenerPort, subset: query.subset)
    return DestinationAnswer(cluster: nil, name: name)
  }

  /// Hosts whose requests lead to the cluster of that name, or would if there were one.
  func hosts(ofCluster name: String) -> [String] {
    index?.hostsByCluster[name] ?? known.filter { $0.answer.name == name }.map(\.query.host)
  }

  var haveUnresolved: Bool { known.contains { $0.answer.cluster == nil } }

  /// Whether each still leads where it did.
  ///
  /// - Parameter hosts: those that may lead elsewhere than before; nil: all.
  func areValid(for client: ClientScope, _ pool: inout ClusterPool, invalidated hosts: Set<String>?) -> Bool {
    known.allSatisfy { query, answer in
      hosts.map { !$0.contains(query.host) } ?? false || pool.destination(query, client: client) == answer
    }
  }

  fileprivate var hosts: some Sequence<String> { known.lazy.map(\.query.host) }
}

/// The reverse of `DestinationDependencies`: for each destination host, the hosts whose routes lead there.
struct DependentHosts {
  /// Counted, since a host has routes on several ports.
  private var byDestination: [String: [String: Int]] = [:]

  /// - Parameter isService: every service leads to itself, which is not recorded.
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
