import Primitives
import Problems
import Telemetry

/// Turns the diagnosis of the calls into problems, with what the cluster knows of their circumstances.
struct CallProblems {
  let diagnosis: Diagnosis
  /// Maps the index of each causing finding to the indices of the findings that it causes.
  private let byCause: [Int?: [Int]]
  private let tcpPairsByCaller: [CallParty: [CallPair]]
  /// Maps the index of each suspect to the indices of the findings that it may cause.
  private let bySuspect: [Int: [Int]]
  private let lookup: FindingLookup
  let onsets: Onsets
  private let graph: MeshGraph
  private let facts: MeshHealth.Facts

  init(_ graph: MeshGraph, _ facts: MeshHealth.Facts) {
    self.graph = graph
    self.facts = facts
    var breakdown = facts.breakdown
    // A node that has exceeded its limits reports only totals.
    let pairsWithDetails = Set(
      breakdown.rows.filter { !$0.source.isReceived && ($0.result.answer == .failure || $0.result.cause == .refusedByMesh) }
        .map(\.source.pair))
    for line in graph.lines where line.flow.minute.failures > 0 {
      let source = CallSource(ServiceCall(graph.services[line.from].party, to: graph.services[line.to].party))
      if !pairsWithDetails.contains(source.pair) { breakdown.rows += line.flow.rows(of: source) }
    }
    tcpPairsByCaller = Dictionary(
      grouping: breakdown.rows.filter { $0.result.kind == .roundTrip }.map(\.source.pair), by: \.caller)
    let circumstances = CallCircumstances(graph, facts)
    onsets = circumstances.onsets
    diagnosis = Diagnosis(breakdown, circumstances)
    let findings = diagnosis.findings
    lookup = FindingLookup(findings)
    byCause = Dictionary(grouping: findings.indices) { findings[$0].cause }
    bySuspect = findings.indices.reduce(into: [:]) { found, index in
      for suspect in findings[index].suspects { found[suspect, default: []].append(index) }
    }
  }

  func consequences(of index: Int) -> Set<Int> { Set(byCause[index] ?? []) }

  func possibleConsequences(of index: Int) -> Set<Int> { Set(bySuspect[index] ?? []) }

  /// Whether a finding is out of date, because its replicas are gone, or its cause or the network outage has ended.
  func hasEnded(_ index: Int) -> Bool {
    let finding: CallFinding = diagnosis.findings[index]
    let areReplicasGone: Bool = finding.badRows.allSatisfy { $0.source.workload.map(facts.goneReplicas.contains) ?? false }
    if areReplicasGone { return true }
    return finding.cause.map(hasEnded) ?? facts.links.haveEnded(finding, at: facts.now)
  }

  /// The edges of the graph on which a finding has bad calls.
  private func lines(of finding: CallFinding) -> [Int] {
    let callers = Set(finding.badRows.map(\.source.caller))
    let all = graph.index(of: finding.service.id).map { graph.services[$0].callers } ?? []
    return all.filter { callers.contains(graph.services[graph.lines[$0].from].party) }
  }

  /// The problem for one finding, with its sentence, its remedy, and the findings, replicas and nodes that it is related to.
  func problem(of index: Int) -> MeshProblem {
    let finding = diagnosis.findings[index]
    let party = finding.service
    let host = party.kind == .outside ? node(called: party.name) : nil
    let words = FindingText(
      finding: finding, name: host.map { "\(party.name) (the host of \($0))" } ?? party.name,
      hasEjected: facts.ejected.keys.contains { $0.service == party.id })
    let since = onsets.start(of: finding)
    let change = onsets.change(before: finding)
    var problem = MeshProblem(
      code: finding.symptom.isSlowness ? .serviceSlow : .serviceFailing, level: finding.level, since: since,
      text: words.sentence(since: change.map { ", since revision \($0.revision)" } ?? ""), remedy: words.remedy,
      link: change.map { "config?revision=\($0.revision)" } ?? MeshHealth.link("service", "name", party.id), service: party.id)
    problem.failure = finding.result.outcome.failure
    problem.finding = index
    problem.lines = lines(of: finding)
    problem.explainedFindings = consequences(of: index)
    problem.precededFindings = possibleConsequences(of: index)
    problem.isOfSomeRequests = [.route, .path, .caller].contains(finding.place?.dimension) && finding.symptom == .failure
    problem.weight = finding.wasHarmless ? 0 : finding.weight
    problem.callers = Set(finding.callers.map(\.id))
    problem.holdsPromotions = finding.impact == .innerLoss
    // Requests may also end at a dependency that has a line of its own, and is ruled out as the cause.
    let isEndReported: Bool = finding.trails.contains { trail in
      trail.hops.dropFirst().contains { hop in lookup.index(including: hop) != nil }
    }
    if finding.cause == nil, finding.place?.dimension != .replica, !isEndReported { problem.text += words.ends }
    if finding.isOwnFault, finding.mayBeInherited {
      let dependencies = Set(tcpPairsByCaller[party]?.map(\.called) ?? []).subtracting([party]).sorted()
      problem.unjudged = dependencies.map(\.id)
      problem.text += surge(at: party)
      if !dependencies.isEmpty {
        problem.text += "; the mesh cannot see errors inside its TCP calls to \(MeshHealth.list(dependencies.map(\.name)))"
      }
    }
    let isOfServers = [.replica, .version, .node].contains(finding.place?.dimension)
    if isOfServers { problem.workloads = Set(finding.badRows.compactMap(\.source.workload)).sorted() }
    // Replicas of a clustered service keep calling a lost peer by address, while their other connections work.
    let lost = problem.failure?.isOutOfReach == true ? facts.deadHosts[party.id] ?? [] : []
    let blamed = isOfServers || finding.isOfNetwork ? finding.badRows.map(\.source.toNode).filter { !$0.isEmpty } : []
    problem.nodes = host.map { [$0] } ?? Set(lost + blamed).sorted()
    let mayBeOfVersion: Bool = finding.mayBeInherited && finding.isOwnFault
    let fifteenMinutes: UInt64 = 900_000
    if let promotion = facts.promotions[party.id], mayBeOfVersion, promotion.time + fifteenMinutes > since {
      problem.text += "; \(promotion.version) was promoted lately"
      problem.remedy = "to go back: mesh-node rollout undo \(party.name)\(party.namespaceOption)"
    }
    return problem
  }

  /// Describes a traffic surge. Empty unless the service gets at least twice its usual requests.
  private func surge(at party: CallParty) -> String {
    let lines = graph.index(of: party.id).map { graph.services[$0].callers.map { graph.lines[$0] } } ?? []
    let usual = lines.compactMap { facts.breakdown.usual[CallPair(caller: graph.services[$0.from].party, called: party)] }
    // Count only baselines at least half as long as the longest, since a new caller's just reflects its current rate.
    let longest = usual.map(\.seconds).max() ?? 0
    let usualRate = usual.filter { $0.seconds > longest / 2 }.reduce(0) { $0 + $1.callsASecond }
    let rate = lines.reduce(0) { $0 + $1.flow.rate }
    guard usualRate >= 1, rate >= 2 * usualRate, rate < 1e9, let busiest = lines.max(by: { $0.flow.rate < $1.flow.rate }) else {
      return ""
    }
    let busiestCaller: String = graph.services[busiest.from].party.name
    return "; it gets \(Int(rate)) calls a second instead of \(Int(usualRate.rounded())), most from \(busiestCaller)"
  }

  /// The one problem for all findings that a node or a link explains.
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
      let place = if to.isEmpty { "from \(from)" } else if from.isEmpty { "to \(to)" } else { "from \(from) to \(to)" }
      text = "Calls \(place) are worse than others: \(seen) there"
    } else if findings.contains(where: { $0.symptom == .networkFailure }) {
      text = "The network from \(from) to \(to) loses connections: \(seen)"
    } else {
      let servers = findings[0].isAnsweredInTime ? ", although its applications answer in time" : ""
      text =
        "Calls to \(to) are late or lost: \(seen)\(servers); "
        + "the delay lies in a node or in the network from \(from) to \(to)"
    }
    let nodes = (shared.to.isEmpty ? shared.from : shared.to).sorted()
    let tests =
      isOfNetwork
      ? " tests the ports and the MTU; also look at firewalls, conntrack, and the load of the link and both hosts"
      : " may say more"
    let code: Problem.Code = if isOfNetwork { .networkFailing } else if isSlow { .serviceSlow } else { .serviceFailing }
    var problem = MeshProblem(
      code: code,
      level: findings.map(\.level).max() ?? .atRisk,
      since: findings.map(onsets.start).min() ?? facts.now, text: text,
      remedy: "mesh-node check on \(from.isEmpty ? to : from)\(tests)",
      link: MeshHealth.link("nodes", "node", nodes[0]), nodes: nodes)
    if let near = shared.from.min(), let far = shared.to.min() { problem.networkLink = NodeLink(from: near, to: far) }
    problem.failure = isOfNetwork ? .nodeUnreachable : nil
    problem.explainedFindings = Set(shared.findings)
    return problem
  }

  /// The node whose name or address matches the name of a caller or server outside the mesh.
  private func node(called name: String) -> String? {
    let label = String(name.prefix { $0 != "." })
    return facts.addresses[name] ?? (facts.addresses.values.contains(label) ? label : nil)
  }
}
