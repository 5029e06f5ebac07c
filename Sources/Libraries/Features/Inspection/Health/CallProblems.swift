import Primitives
import Problems
import Telemetry

/// Turns the diagnosis of the calls into problems, with what the cluster knows of their circumstances.
struct CallProblems {
  let diagnosis: Diagnosis
  /// The indices of the findings, by that of their cause.
  private let byCause: [Int?: [Int]]
  private let graph: MeshGraph
  private let facts: MeshHealth.Facts

  init(_ graph: MeshGraph, _ facts: MeshHealth.Facts) {
    self.graph = graph
    self.facts = facts
    var breakdown = facts.breakdown
    // Nodes of earlier versions tell only sums, and so does a node beyond its limits.
    let told = Set(
      breakdown.rows.filter { !$0.source.isReceived && ($0.result.answer == .failure || $0.result.cause == .refusedByMesh) }
        .map(\.source.pair))
    for line in graph.lines where line.flow.minute.failures > 0 {
      let source = CallSource(ServiceCall(graph.services[line.from].party, to: graph.services[line.to].party))
      if !told.contains(source.pair) { breakdown.rows += line.flow.rows(of: source) }
    }
    diagnosis = Diagnosis(breakdown)
    let findings = diagnosis.findings
    byCause = Dictionary(grouping: findings.indices) { findings[$0].cause }
  }

  func consequences(of index: Int) -> Set<Int> { Set(byCause[index] ?? []) }

  func hasEnded(_ index: Int) -> Bool {
    diagnosis.findings[index].cause.map(hasEnded) ?? facts.links.haveEnded(diagnosis.findings[index], at: facts.now)
  }

  /// The lines of the graph on which a finding has bad calls.
  func lines(of finding: CallFinding) -> [Int] {
    let callers = Set(finding.badRows.map(\.source.caller))
    let all = graph.index(of: finding.service.id).map { graph.services[$0].callers } ?? []
    return all.filter { callers.contains(graph.services[graph.lines[$0].from].party) }
  }

  func problem(of index: Int) -> MeshProblem {
    let finding = diagnosis.findings[index]
    let party = finding.service
    let host = party.kind == .outside ? node(called: party.name) : nil
    let words = FindingWords(finding: finding, name: host.map { "\(party.name) (the host of \($0))" } ?? party.name)
    let since = start(of: finding)
    let change = change(before: finding)
    var problem = MeshProblem(
      code: finding.symptom.isSlowness ? .serviceSlow : .serviceFailing, level: finding.level, since: since,
      text: words.sentence(since: change.map { ", since revision \($0.revision)" } ?? ""), remedy: words.remedy,
      link: change.map { "config?revision=\($0.revision)" } ?? MeshHealth.link("service", "name", party.id), service: party.id)
    problem.failure = finding.result.outcome.failure
    problem.finding = index
    problem.lines = lines(of: finding)
    problem.explainedFindings = consequences(of: index)
    problem.isOfSomeRequests = [.route, .path, .caller].contains(finding.place?.dimension) && finding.symptom == .failure
    problem.weight = finding.weight
    let isOfServers = [.replica, .version, .node].contains(finding.place?.dimension)
    if isOfServers { problem.workloads = Set(finding.badRows.compactMap(\.source.workload)).sorted() }
    // The members of a cluster go on calling a lost one by its address, while their other connections work.
    let lost = problem.failure?.isOutOfReach == true ? facts.deadHosts[party.id] ?? [] : []
    let blamed = isOfServers || finding.isOfNetwork ? finding.badRows.map(\.source.toNode).filter { !$0.isEmpty } : []
    problem.nodes = host.map { [$0] } ?? Set(lost + blamed).sorted()
    if let promotion = facts.promotions[party.id], finding.mayBeInherited, promotion.time + 900_000 > since {
      problem.text += "; \(promotion.version) was promoted lately"
      problem.remedy = "to go back: mesh-node rollout undo \(party.name)\(party.namespaceOption)"
    }
    return problem
  }

  func problem(of shared: Diagnosis.Shared) -> MeshProblem {
    let findings = shared.findings.map { diagnosis.findings[$0] }
    let from = MeshHealth.list(shared.from.sorted())
    let to = MeshHealth.list(shared.to.sorted())
    let services = MeshHealth.list(Set(findings.map(\.service.name)).sorted())
    let worst = Dictionary(grouping: findings, by: \.service).values.compactMap {
      $0.max { $0.tally.failures < $1.tally.failures }
    }
    let counts = worst.reduce(into: Tally()) { $0.add($1.tally) }.failedText
    let isSlow = findings.allSatisfy(\.symptom.isSlowness)
    let unit = worst.contains { $0.noticed < $0.tally.failures } ? "attempts to call" : "calls to"
    let seen = "\(counts) \(unit) \(services) \(isSlow ? "are slow" : "fail")"
    let isOfNetwork = findings[0].isOfNetwork
    let text: String
    if !isOfNetwork {
      let place = to.isEmpty ? "from \(from)" : from.isEmpty ? "to \(to)" : "from \(from) to \(to)"
      text = "Calls \(place) are worse than others: \(seen) there"
    } else if findings.contains(where: \.result.reason.isOfNetwork) {
      text = "The network from \(from) to \(to) loses connections: \(seen)"
    } else {
      text = "The network from \(from) to \(to) delays or loses calls: \(seen), although what reaches \(to) is answered in time"
    }
    let nodes = (shared.to.isEmpty ? shared.from : shared.to).sorted()
    let tests =
      isOfNetwork
      ? " tests the ports and the MTU; also look at firewalls, conntrack, and the load of the link and both hosts"
      : " may say more"
    var problem = MeshProblem(
      code: isOfNetwork ? .networkFailing : isSlow ? .serviceSlow : .serviceFailing,
      level: findings.map(\.level).max() ?? .atRisk,
      since: findings.map(start).min() ?? facts.now, text: text,
      remedy: "mesh-node check on \(from.isEmpty ? to : from)\(tests)",
      link: MeshHealth.link("nodes", "node", nodes[0]), nodes: nodes)
    if let near = shared.from.min(), let far = shared.to.min() { problem.networkLink = NodeLink(from: near, to: far) }
    problem.failure = isOfNetwork ? .nodeUnreachable : nil
    problem.explainedFindings = Set(shared.findings)
    return problem
  }

  /// The node whose address or name a party outside the mesh has.
  private func node(called name: String) -> String? {
    let label = String(name.prefix { $0 != "." })
    return facts.addresses[name] ?? (facts.addresses.values.contains(label) ? label : nil)
  }

  /// In milliseconds since 1970, and known only to a step.
  private func start(of finding: CallFinding) -> UInt64 {
    let known =
      finding.usual == nil
      ? lines(of: finding).compactMap { graph.lines[$0].flow.failingSince }
      : finding.badRows.compactMap { facts.breakdown.usual[$0.source.pair]?.worseSince }
    let age = UInt64(finding.periods.last { finding.rows.tally($0..<($0 + 1)).failures > 0 } ?? 0)
    let step = CallSeriesSteps.step(at: facts.now).number
    // Beyond the last minute, only the sums know.
    return (age >= CallSeriesSteps.minute ? known.min() : nil) ?? (step - min(step, age)) * CallSeriesSteps.milliseconds
  }

  /// The change with which the bad calls may have begun.
  func change(before finding: CallFinding) -> MeshHealth.Facts.Change? {
    let moment = start(of: finding)
    let callers = Set(finding.badRows.map(\.source.caller))
    let step = CallSeriesSteps.milliseconds
    let latest = facts.changes.last { change in
      (moment - min(moment, step)...moment + step).contains(change.time)
        && callers.contains { change.concerns($0, finding.service) }
    }
    // A change within that step may as well have ended them.
    return latest.flatMap {
      $0.time <= moment || facts.now >= moment + 2 * step && finding.rows.tally(CallBreakdown.Row.latest).failures > 0
        ? $0 : nil
    }
  }
}
