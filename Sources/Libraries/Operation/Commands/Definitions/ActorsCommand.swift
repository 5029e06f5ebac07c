import AdminProtocol
import Primitives

extension Command {
  static let actors = Command(
    "actors", .inspect, scope: .cluster, operands: "[NODE]", summary: "list each node's actors and the calls that they answer",
    discussion: """
      Every node runs the same actors, which call each other across hosts. Three of them serve a control role while their node
      holds it. The numbers count the calls from other nodes since the node's process started, and the latency is their mean.
      Some functions wait on purpose, such as until a revision is served; -o wide shows each function.
      """,
    examples: ["mesh-node actors", "mesh-node actors n2 -o wide"], formats: OutputFormat.names + ["wide"]
  ) { arguments in
    guard arguments.operands.count <= 1 else { throw UsageError("name one node, or none for all") }
    let query: String = arguments.operands.first.map { "node=\(queryEscaped($0))" } ?? ""
    let info = try AdminClient(arguments).call(AdminAPI.actors, query: query)
    if info.actors.isEmpty, let node = info.missing.first { throw CommandFailure(Terminal.clean(node.problem)) }
    for node in info.missing { Terminal.warn("the actors of \(node.name) are missing: \(Terminal.clean(node.problem))") }
    let isWide = arguments.value("output") == "wide"
    try show(info, as: arguments.format) { isWide ? functionLines($0.actors) : actorLines($0.actors) }
    return .done
  }
}

private func actorLines(_ actors: [ActorInfo]) -> [String] {
  var table = Table("NODE", "ACTOR", "ROLE", "CALLS", "FAILED", "LATENCY")
  table.gap = 2
  for actor in actors { table.row([actor.node, actor.actor, actor.role ?? ""] + cells(of: actor.total)) }
  return table.lines
}

private func functionLines(_ actors: [ActorInfo]) -> [String] {
  var table = Table("NODE", "ACTOR", "ROLE", "FUNCTION", "CALLS", "FAILED", "LATENCY", "RESULTS")
  table.gap = 2
  for actor in actors {
    let functions = actor.functions.isEmpty ? ["": actor.total] : actor.functions
    for (function, calls) in functions.sorted(by: { $0.key < $1.key }) {
      let results = calls.results.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
      table.row([actor.node, actor.actor, actor.role ?? "", function] + cells(of: calls) + [results])
    }
  }
  return table.lines
}

private func cells(of calls: ActorCalls) -> [String] {
  ["\(calls.calls)", "\(calls.failures)", calls.meanMilliseconds.map { $0 < 0.05 ? "<0.1ms" : "\(oneDecimal($0))ms" } ?? ""]
}
