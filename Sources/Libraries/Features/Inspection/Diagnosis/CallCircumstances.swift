/// What a diagnosis knows besides the counts of the calls.
struct CallCircumstances: Sendable {
  /// The services that are called themselves. Their own calls may only pass on what a client outside the mesh has asked for.
  let calledServices: Set<CallParty>
  /// The running nodes that do not answer, or that another node cannot reach.
  let unheard: Set<String>
  let onsets: Onsets
  private let requests: FailedRequests

  init(_ graph: MeshGraph, _ facts: MeshHealth.Facts) {
    calledServices = Set(graph.services.filter { !$0.callers.isEmpty }.map(\.party))
    unheard = Set(facts.nodes.filter { $0.silence != nil }.map(\.name)).union(facts.links.unreached.keys)
    onsets = Onsets(graph, facts)
    requests = FailedRequests(facts.failedRequests)
  }

  func trails(of finding: CallFinding) -> [FailedRequests.Trail] {
    requests.trails(of: finding, since: onsets.start(of: finding))
  }
}
