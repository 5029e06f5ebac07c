import AdminProtocol
import MeshObjects
import Primitives
import Problems

extension Command {
  static let top = Command(
    "top", .inspect, scope: .cluster, operands: "[SERVICE]", summary: "show live traffic and current problems",
    discussion: """
      Shows the request rate, failures and latency of the last seconds, for each service and each pair of services in the
      whole mesh. In a terminal, the tables refresh every two seconds until Ctrl-C. Otherwise they are printed once.
      """,
    examples: ["mesh-node top", "mesh-node top reviews --once"],
    options: namespaceFilterOptions + [.flag("once", "print the tables once")]
  ) { arguments in
    let wanted = try TrafficSelection(arguments)
    let client = try AdminClient(arguments)
    let format = try arguments.format
    guard format == .table, Terminal.isInteractive, !arguments.flag("once") else {
      let all = try client.call(AdminAPI.traffic)
      try show(wanted.part(of: all), as: format, table: { wanted.heading(for: all) + topLines($0) + notes(of: client, $0) })
      return .done
    }
    while true {
      let all = try client.call(AdminAPI.traffic)
      let info = try wanted.part(of: all)
      let lines = wanted.heading(for: all) + topLines(info) + notes(of: client, info)
      // Repeat the fallback note, since redrawing erases what was written to standard error.
      Terminal.redraw((client.fallbackNote.map { ["note: \($0)"] } ?? []) + lines)
      Terminal.endIfUnread()
      try await Task.sleep(for: .seconds(2))
    }
  }

  static let edges = Command(
    "edges", .inspect, scope: .cluster, operands: "[SERVICE]", summary: "list which services call which",
    discussion: """
      Lists the calls of the last 15 minutes, as the callers' nodes saw them. Each row has the current request rate, failures
      and latency, and says whether mutual TLS is used. Callers without an identity appear as outside/unknown.
      """,
    examples: ["mesh-node top edges", "mesh-node top edges reviews"],
    options: namespaceFilterOptions
  ) { arguments in
    let wanted = try TrafficSelection(arguments)
    let info = try wanted.part(of: AdminClient(arguments).call(AdminAPI.traffic))
    try show(info.edges, as: arguments.format, table: edgeLines)
    for (node, reason) in info.missing.sorted(by: { $0.key < $1.key }) {
      Terminal.warn("the calls of \(node) are missing: \(Terminal.clean(reason))")
    }
    return .done
  }
}

/// The services that a command line names.
struct TrafficSelection {
  private let namespace: String?
  private let service: String?

  /// `reviews`, `shop/reviews`, `reviews.shop` and `svc/reviews` are understood.
  init(_ arguments: Arguments) throws(UsageError) {
    guard arguments.operands.count <= 1 else {
      throw UsageError("'\(arguments.command)' takes at most one service; remove '\(arguments.operands[1])'")
    }
    var namespace = arguments.namespaceFilter
    var service = arguments.operands.first
    if let word = service, let slash = word.firstIndex(of: "/") {
      let kind = String(word[..<slash])
      if !["svc", "service", "services"].contains(kind) { namespace = kind }
      service = String(word[word.index(after: slash)...])
    }
    self.namespace = namespace
    self.service = service
  }

  private func isWanted(_ itsNamespace: String, _ name: String) -> Bool {
    let isNamed =
      service.map { $0 == name || $0 == "\(name).\(itsNamespace)" || $0.hasPrefix("\(name).\(itsNamespace).") } ?? true
    return isNamed && (namespace.map { $0 == itsNamespace } ?? true)
  }

  /// - Parameter id: `namespace/name`, or a name alone.
  private func isWanted(id: String) -> Bool {
    let words = id.split(separator: "/", maxSplits: 1).map(String.init)
    return words.count == 2 ? isWanted(words[0], words[1]) : isWanted("", id)
  }

  /// The wanted services and all that they call, directly or not, as `namespace/name`.
  private func dependencies(in info: TrafficInfo) -> Set<String> {
    let calls = Dictionary(grouping: info.edges) { "\($0.sourceNamespace)/\($0.source)" }
    var toVisit = info.services.map(\.id).filter(isWanted(id:))
    var reached = Set(toVisit)
    while let id = toVisit.popLast() {
      let callees = (calls[id] ?? []).map { "\($0.destinationNamespace)/\($0.destination)" }
      for callee in callees where reached.insert(callee).inserted { toVisit.append(callee) }
    }
    return reached
  }

  /// Lists these services' problems first. The rest are kept, since a node's problem may affect any service.
  private func sorted(_ problems: [ProblemInfo], beginningWith ids: Set<String>) -> [ProblemInfo] {
    (problems.filter { $0.concerns(ids) } + problems.filter { !$0.concerns(ids) }).map { problem in
      var problem = problem
      problem.consequences = problem.consequences.map { sorted($0, beginningWith: ids.filter(isWanted(id:))) }
      return problem
    }
  }

  /// The heading shown if none of the problems affects the selected service.
  func heading(for info: TrafficInfo) -> [String] {
    let ids = dependencies(in: info)
    guard let service, !info.problems.isEmpty, info.problems.allSatisfy({ $0.service != nil && !$0.concerns(ids) }) else {
      return []
    }
    return ["No problem found at \(Terminal.clean(service)) or what it calls. Elsewhere:"]
  }

  func part(of info: TrafficInfo) throws(CommandFailure) -> TrafficInfo {
    var part = info
    part.services = info.services.filter { isWanted($0.namespace, $0.name) }
    if let service, part.services.isEmpty {
      let near = Spelling.nearest(to: service, among: info.services.map(\.name)).map { "; did you mean '\($0)'?" } ?? ""
      throw CommandFailure("there is no service '\(service)'\(namespace.map { " in namespace \($0)" } ?? "")\(near)")
    }
    part.edges = info.edges.filter {
      isWanted($0.sourceNamespace, $0.source) || isWanted($0.destinationNamespace, $0.destination)
    }
    part.refusals = info.refusals.filter { isWanted(id: $0.source) || isWanted(id: $0.destination) }
    if service != nil { part.problems = sorted(info.problems, beginningWith: dependencies(in: info)) }
    return part
  }
}

extension ServiceTraffic {
  fileprivate var id: String { "\(namespace)/\(name)" }
}

extension ProblemInfo {
  fileprivate func concerns(_ ids: Set<String>) -> Bool {
    ([self] + (consequences ?? [])).contains { ids.contains($0.service ?? "") }
  }
}

/// The findings about objects, and what this host's attachments offer to the whole mesh.
private func notes(of client: AdminClient, _ info: TrafficInfo) -> [String] {
  let openPorts = ((try? client.call(AdminAPI.status))?.problems ?? []).filter { $0.code == .openPort && $0.severity == .info }
  let shownMax = 8
  // Leave out the findings that a problem already quotes.
  let findings = (info.findings ?? []).filter { finding in !info.problems.contains { $0.message.hasSuffix(finding.message) } }
  var notes = findings.prefix(shownMax).map { "\($0.field): \($0.message)" }
  if info.findings == nil || findings.count > shownMax {
    notes.append("mesh-node analyze checks the rest of the configuration")
  }
  notes += openPorts.map(\.text)
  return (notes.isEmpty ? [] : [""]) + notes.flatMap { Terminal.wrapped("note: \(Terminal.clean($0))") }
}

/// The output of `top`: the problems, the refused calls, a table of the services, and a table of the calls between them.
private func topLines(_ info: TrafficInfo) -> [String] {
  var lines = info.problems.flatMap(problemLines)
  let refused = refusalLines(info.refusals)
  if lines.isEmpty {
    lines = [refused.isEmpty ? "No problem found." : "No problem found now, but the mesh has refused calls."]
    if info.findings?.contains(where: { Finding.Code.ofFailingCalls.contains($0.code) }) == true {
      lines = ["No call fails now, but the configuration has mistakes; see the notes below."]
    }
  }
  var table = Table(
    "SERVICE", "NAMESPACE", "STATE", "REQUESTS", "ATTEMPTS", "FAILED", "4XX", "P50", "P99", "ENDPOINTS", states: [2])
  let unjudged = Set(info.problems.flatMap { $0.unjudged ?? [] })
  func state(_ word: String, of id: String) -> String { word == "ok" && unjudged.contains(id) ? "unknown" : word }
  func rank(_ service: ServiceTraffic) -> (Int, String, String) {
    (sortRank(service.state, service.requestsPerSecond), service.namespace, service.name)
  }
  for service in info.services.sorted(by: { rank($0) < rank($1) }) {
    table.row(
      name(service.name, hostOf: service.node), service.namespace, state(service.state, of: service.id),
      rate(service.requestsPerSecond),
      rate(service.attemptsPerSecond), percent(service.failedPercent),
      percent(service.clientErrorPercent),
      duration(service.p50Milliseconds), duration(service.p99Milliseconds),
      service.kind == "outside" ? "-" : "\(service.endpointsUp)/\(service.endpoints)")
  }
  func edgeRank(_ edge: EdgeTraffic) -> (Int, String, String, String) {
    (sortRank(edge.state, edge.requestsPerSecond), edge.sourceNamespace, edge.source, edge.destination)
  }
  var edges = info.edges.sorted { edgeRank($0) < edgeRank($1) }
  for (index, edge) in edges.enumerated() {
    edges[index].state = state(edge.state, of: "\(edge.destinationNamespace)/\(edge.destination)")
  }
  let services = table.lines(droppingInTurn: ["ATTEMPTS", "4XX", "P50", "P99"])
  return lines + refused + [""] + services + [""] + edgeLines(edges)
}

/// A cause with its remedy, and below it the first of its consequences.
private func problemLines(_ problem: ProblemInfo) -> [String] {
  let remedy = problem.remedy.map { "; \($0)" } ?? ""
  let shown = 3
  let all = problem.consequences ?? []
  var cause = Terminal.wrapped("\(problem.level): \(Terminal.clean(problem.message + remedy)) (since \(problem.since))")
  // The level gets its colour after the wrapping, so that the escape codes do not count as text.
  cause[0] = Terminal.state(problem.level) + cause[0].dropFirst(problem.level.count)
  let effects: [String] = all.prefix(shown).flatMap {
    Terminal.wrapped("  as a result: \(Terminal.clean($0.message))", indent: 4)
  }
  return cause + effects
    + (all.count > shown ? ["  and \(all.count - shown) more, which -o json lists"] : [])
}

/// A table row's sort rank: problems first, then busy services. Small changes in rate do not reorder rows.
private func sortRank(_ state: String, _ requestsPerSecond: Double) -> Int {
  let urgency = ["error": 0, "warning": 1][state] ?? 2
  // Half the binary exponent changes only when the rate changes about fourfold. Rows without requests come last.
  let rateClass: Int = requestsPerSecond > 0 ? Int(requestsPerSecond.exponent) / 2 : -1000
  return urgency * 10_000 - rateClass
}

private func edgeLines(_ edges: [EdgeTraffic]) -> [String] {
  guard !edges.isEmpty else { return ["No calls in the last 15 minutes."] }
  var table = Table("FROM", "TO", "STATE", "REQUESTS", "ATTEMPTS", "FAILED", "4XX", "P50", "P99", "MTLS", states: [2])
  for edge in edges {
    table.row(
      name("\(edge.sourceNamespace)/\(edge.source)", hostOf: edge.sourceNode),
      name("\(edge.destinationNamespace)/\(edge.destination)", hostOf: edge.destinationNode), edge.state,
      rate(edge.requestsPerSecond), rate(edge.attemptsPerSecond), percent(edge.failedPercent),
      percent(edge.clientErrorPercent), duration(edge.p50Milliseconds), duration(edge.p99Milliseconds),
      edge.mutualTLS ? "yes" : "no")
  }
  return table.lines(droppingInTurn: ["ATTEMPTS", "4XX", "P50", "P99", "MTLS", "REQUESTS"])
}

private func rate(_ perSecond: Double) -> String { perSecond > 0 && perSecond < 0.1 ? "<0.1/s" : "\(oneDecimal(perSecond))/s" }
private func percent(_ share: Double) -> String { share > 0 && share < 0.1 ? "<0.1%" : "\(oneDecimal(share))%" }
private func duration(_ milliseconds: Double?) -> String { milliseconds.map { "\(DurationRange(around: $0))" } ?? "-" }
private func name(_ name: String, hostOf node: String?) -> String { node.map { "\(name) (host of \($0))" } ?? name }
