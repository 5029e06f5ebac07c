import Primitives
import Problems
import Telemetry

/// The problems of the mesh, one for each cause. Every node comes to the same judgement of the same facts.
public struct MeshHealth: Sendable {
  /// In the order of the graph's services and lines.
  public private(set) var services: [HealthLevel]
  public private(set) var lines: [HealthLevel]
  public private(set) var problems: [MeshProblem] = []

  private let graph: MeshGraph
  private let facts: Facts
  private let calls: CallProblems
  /// The ids of the services that are already reported as gone.
  private var absent: Set<String> = []

  public init(_ graph: MeshGraph, _ facts: Facts) {
    self.graph = graph
    self.facts = facts
    lines = graph.lines.map { _ in .usual }
    calls = CallProblems(graph, facts)
    services = graph.services.map { _ in .usual }
    judgeNodes()
    judgeGateways()
    let leading = problems.count
    judgeDestinations()
    judgeEndpoints()
    judgeReplicas()
    judgeRefusals()
    judgeCalls()
    judgeStoppedWorkloads()
    judgeGuards()
    suspectTrial()
    problems = problems.folded(leading: leading)
  }

  private mutating func say(
    _ code: Problem.Code, _ level: HealthLevel, since: UInt64? = nil, _ text: String, _ link: String, service: Int? = nil,
    _ complete: (inout MeshProblem) -> Void = { _ in }
  ) {
    if let service { services[service] = max(services[service], level) }
    var problem = MeshProblem(
      code: code, level: level, since: facts.now, text: text, remedy: code.entry.remedy, link: link,
      service: service.map { graph.services[$0].party.id })
    complete(&problem)
    problem.since =
      since ?? facts.before.lazy.flatMap { [$0] + $0.consequences }.first { $0.key == problem.key }?.since ?? facts.now
    problems.append(problem)
  }

  static func link(_ view: String, _ name: String, _ value: String) -> String {
    "\(view)?\(name)=\(PercentEscape.encoded(value))"
  }

  public static func list(_ names: [String]) -> String {
    guard names.count > 1, let last = names.last else { return names.first ?? "" }
    return names.count > 4
      ? "\(names.prefix(3).joined(separator: ", ")) and \(names.count - 3) more"
      : "\(names.dropLast().joined(separator: ", ")) and \(last)"
  }

  // MARK: Nodes

  private mutating func judgeNodes() {
    let dead = facts.nodes.filter { $0.deadSince != nil }
    if facts.isQuorumLost { judgeQuorum(without: dead.filter(\.isVoter)) }
    for node in dead where !facts.isQuorumLost || !node.isVoter {
      let alone = node.orphans.filter { id in graph.index(of: id).map { isCalled($0) } ?? false }
      let closed = facts.closedGateways.filter { $0.deadNodes.contains(node.name) }.map(\.object)
      let lost = alone.map(Self.short) + closed
      let rest =
        lost.isEmpty
        ? "the others have taken over" : "\(Self.list(lost)) had no other \(alone.isEmpty ? "gateway" : "endpoint")"
      say(
        .nodeDown, alone.isEmpty ? .atRisk : .failing, since: node.deadSince, "Node \(node.name) is dead; \(rest)",
        Self.link("nodes", "node", node.name)
      ) {
        $0.nodes = [node.name]
        $0.dependents = Set(node.orphans)
        $0.remedy = "start it, or if it is gone for good: mesh-node node forget \(node.name)"
      }
    }
    judgeLinks()
    for host in facts.hostProblems {
      let link = host.nodes.first.map { Self.link("nodes", "node", $0) } ?? "nodes"
      let since = host.age.map { facts.now - min(facts.now, $0) }
      say(host.problem.code, host.problem.severity >= .error ? .failing : .atRisk, since: since, host.problem.text, link) {
        $0.nodes = host.nodes
        $0.remedy = host.problem.remedy
        $0.isReportedByNode = host.isReportedByNode
      }
    }
    for node in facts.nodes {
      guard let silence = node.silence, node.deadSince == nil else { continue }
      say(.nodeDown, .atRisk, "The numbers of node \(node.name) are missing: \(silence)", Self.link("nodes", "node", node.name))
      {
        $0.nodes = [node.name]
        $0.isSilence = true
        $0.remedy = "run mesh-node check on a control node, and on \(node.name)"
      }
    }
  }

  private mutating func judgeLinks() {
    for (node, callers) in facts.links.unreached.sorted(by: { $0.key < $1.key }) where facts.aliveSince[node] != nil {
      let from = Self.list(callers.sorted())
      say(.networkFailing, .atRisk, "\(from) cannot reach \(node)", Self.link("nodes", "node", node)) {
        $0.nodes = [node]
        $0.networkLink = callers.min().map { NodeLink(from: $0, to: node) }
        $0.failure = .nodeUnreachable
        $0.remedy = "mesh-node check on \(from) tests the ports; also look at routes and firewalls"
      }
    }
  }

  private mutating func judgeQuorum(without dead: [Facts.Node]) {
    let voters = facts.nodes.filter(\.isVoter).count + facts.absentVoters.count
    let names = (dead.map(\.name) + facts.absentVoters).sorted()
    let state =
      (names.count == 1 ? "is " : "are ")
      + (facts.hasRefusedVoters ? "refused or down" : facts.absentVoters.isEmpty ? "dead" : "down")
    say(
      .noQuorum, .failing, since: dead.compactMap(\.deadSince).max(),
      names.isEmpty
        ? "Too few voters answer, so nothing can be changed"
        : "\(Self.list(names)) \(state): \(names.count) of \(voters) voters, so nothing can be changed",
      "nodes"
    ) { [isolation = facts.isolation] in
      if let isolation {
        $0.text = "\(isolation.cause). Seen from here, \($0.text)"
        $0.remedy = "\(isolation.remedy); otherwise \($0.remedy ?? "")"
      }
      $0.nodes = names
      $0.dependents = Set(dead.flatMap(\.orphans))
    }
  }

  private var stoppedNodes: [String] { facts.hostProblems.filter { $0.problem.code == .nodeDown }.flatMap(\.nodes) }

  private mutating func judgeGateways() {
    // A stopped node has withdrawn its gateways, so nobody knows which those were.
    let suspects = graph.services.contains { $0.party.kind == .gateway && $0.endpointsUp > 0 } ? [] : stoppedNodes
    for closed in facts.closedGateways {
      say(
        .gatewayClosed, closed.deadNodes.isEmpty ? .atRisk : .failing, "\(closed.object): \(closed.reason)",
        Self.link("config", "object", closed.object)
      ) {
        $0.nodes = closed.deadNodes + suspects
        $0.remedy = closed.remedy
      }
    }
  }

  private static func short(_ id: String) -> String { id.split(separator: "/").last.map(String.init) ?? id }

  /// In the last 15 minutes.
  private func isCalled(_ service: Int) -> Bool { !graph.services[service].callers.isEmpty }

  // MARK: Services

  private mutating func judgeDestinations() {
    for one in facts.missing {
      let hidden = facts.undiscoveredHosts[one.destination]
      if hidden == nil, let id = facts.absentServices[one.destination] {
        sayAbsent(id)
        continue
      }
      let service = graph.index(of: one.service)
      let share = one.percent < 100 ? "\(one.percent) % of its requests" : "its requests"
      let cause = hidden.map { "whose namespace \($0) the discoverySelectors do not select" } ?? "which is not defined"
      // A host that is no service is not on the map, and is reported only while requests fail for it.
      say(
        .missingDestination, service.map(isCalled) ?? true ? .failing : .atRisk,
        "\(Self.short(one.service)): \(one.object) sends \(share) to \(one.destination), \(cause)",
        Self.link("config", "object", one.object), service: service
      ) {
        if let hidden { $0.remedy = "label the namespace \(hidden), or select it in the mesh's discoverySelectors" }
      }
    }
  }

  /// Without an object, a service is gone with its last workload, and calls fail as for an unknown name.
  private mutating func sayAbsent(_ id: String, calledAs service: Int? = nil) {
    guard absent.insert(id).inserted else { return }
    let text = "\(Self.short(id)) has no workload any more"
    let hosts = facts.stoppedServices.filter { $0.value.contains(id) }.keys.sorted()
    let nodes = hosts.isEmpty ? stoppedNodes : hosts
    let findings = calls.diagnosis.findings
    let lost = Set(findings.indices.filter { findings[$0].result.reason == .missingDestination && service == nil })
    say(.noEndpoint, .failing, text, Self.link("services", "name", id), service: service) {
      $0.nodes = nodes
      $0.remedy = hosts.isEmpty ? "start it again" : "start it again on \(Self.list(hosts))"
      // Calls may have failed while its last workload was leaving.
      $0.dependents = [id]
      $0.explainedFindings = lost
    }
  }

  /// The ids of the services that callers may mean by a name such as `db` or `db.shop`.
  private static func services(called name: String, by callers: [CallParty]) -> [String] {
    let labels = name.split(separator: ".")
    guard labels.count <= 2 || labels[2] == "svc" else { return [] }
    let namespaces = labels.count > 1 ? [String(labels[1])] : callers.map(\.namespace)
    return namespaces.map { "\($0)/\(labels.first ?? "")" }
  }

  private mutating func judgeEndpoints() {
    for (index, service) in graph.services.enumerated() where service.party.kind == .service && service.endpointsUp == 0 {
      let flow = service.flow
      let party = service.party
      // A service without endpoints is drained or was removed, and a young one is starting. That matters only while its calls fail.
      let shouldServe = service.endpoints > 0 && !facts.youngServices.contains(party.id)
      guard shouldServe || isCalled(index) && flow.numbers.failures > 0 else { continue }
      // A caller without endpoints is a client that nobody can call.
      if service.callers.isEmpty, !service.calls.isEmpty { continue }
      let change = calls.diagnosis.findings.first { $0.service == party }.flatMap(calls.change)
      let since = change.map { ", since revision \($0.revision)" } ?? ""
      let selector = facts.emptySelectors[party.id].map { ": its selector \($0) matches no workload" }
      let advice =
        selector == nil ? "start a workload, or repair its health check" : "correct the selector, or start such a workload"
      let remedy = facts.drainedHosts[party.id]?.first.map { "its node is drained: mesh-node node undrain \($0)" }
      say(
        .noEndpoint, isCalled(index) && flow.minute.requests > 0 ? .failing : .atRisk, since: flow.failingSince,
        "\(party.name) has no healthy endpoint\(since)\(selector ?? "")", Self.link("service", "name", party.id), service: index
      ) { [hosts = facts.hosts[party.id] ?? []] in
        $0.remedy = remedy ?? "\(advice); see \(Self.describing(party))"
        $0.hosts = hosts
      }
    }
    for (endpoint, nodes) in facts.ejected.sorted(by: { ($0.key.service, $0.key.address) < ($1.key.service, $1.key.address) }) {
      say(
        .endpointEjected, .atRisk,
        "\(Self.list(nodes.sorted())) \(nodes.count == 1 ? "sends" : "send") nothing to \(endpoint.address) of "
          + "\(Self.short(endpoint.service)) for a while: it failed too often (outlier detection)",
        Self.link("service", "name", endpoint.service), service: graph.index(of: endpoint.service))
    }
  }

  private static func describing(_ party: CallParty) -> String {
    "mesh-node describe service \(party.name)\(party.namespaceOption)"
  }

  private mutating func judgeReplicas() {
    for id in Set(facts.unhealthyReplicas.keys).union(facts.flappingReplicas.keys).sorted() {
      guard let index = graph.index(of: id), graph.services[index].endpointsUp > 0, isCalled(index) else { continue }
      let service = graph.services[index]
      let lost = facts.unhealthyReplicas[id] ?? []
      let flapping = facts.flappingReplicas[id] ?? []
      let text =
        lost.count > flapping.count
        ? "\(service.party.name) has lost \(lost.count) of \(service.endpoints) replicas: the health check fails for \(Self.list(lost.sorted()))"
        : "\(service.party.name) keeps losing replicas: \(Self.list(flapping)) failed the health check several times in two minutes"
      say(.replicaUnhealthy, .atRisk, text, Self.link("service", "name", id), service: index) {
        $0.remedy = "see \(Self.describing(service.party))"
      }
    }
  }

  /// A call to the address of a workload that has gone looks like one to a server outside the mesh.
  private mutating func judgeStoppedWorkloads() {
    for (node, stopped) in facts.stoppedServices.sorted(by: { $0.key < $1.key }) where !stopped.isEmpty {
      let failing = problems.filter { $0.nodes == [node] && $0.failure?.isOutOfReach == true }
      let called = failing.compactMap { $0.service.flatMap(graph.index) }.filter { graph.services[$0].party.kind == .outside }
      let callers = called.flatMap { graph.services[$0].callers }.filter { lines[$0] == .failing }
        .map { graph.services[graph.lines[$0].from].party.name }
      guard !callers.isEmpty else { continue }
      let (verb, their) = stopped.count == 1 ? ("has", "its") : ("have", "their")
      say(
        .workloadStopped, .failing, since: failing.map(\.since).min(),
        "\(Self.list(stopped.map(Self.short))) on \(node) \(verb) stopped; \(their) callers are \(Self.list(Set(callers).sorted()))",
        Self.link("nodes", "node", node)
      ) { $0.nodes = [node] }
    }
  }

  // MARK: Calls

  private mutating func judgeCalls() {
    problems += calls.diagnosis.shared.filter { !$0.findings.allSatisfy(calls.hasEnded) }.map(calls.problem)
    for (index, finding) in calls.diagnosis.findings.enumerated() where !calls.hasEnded(index) {
      guard let service = graph.index(of: finding.service.id) else { continue }
      // The called node has the problem, since it knows the policy.
      guard finding.symptom != .refusal else {
        guard let told = problems.firstIndex(where: { $0.refusal != nil && $0.service == finding.service.id }) else { continue }
        problems[told].explainedFindings.formUnion(calls.consequences(of: index))
        continue
      }
      guard !judgeAsMissingName(finding, at: service) else { continue }
      services[service] = max(services[service], finding.level)
      for line in calls.lines(of: finding) { lines[line] = max(lines[line], finding.level) }
      problems.append(calls.problem(of: index))
    }
    // Nobody calls a gateway, so its row shows the requests that it sends.
    for (index, service) in graph.services.enumerated() where service.party.kind == .gateway {
      if service.flow.numbers.failedShare > HealthRules.majority, service.calls.contains(where: { lines[$0] == .failing }) {
        services[index] = .failing
      }
    }
  }

  /// The name of a service without workloads is looked up outside the mesh. True if that service is back.
  private mutating func judgeAsMissingName(_ finding: CallFinding, at service: Int) -> Bool {
    guard finding.result.reason == .dns, finding.service.kind == .outside else { return false }
    let meant = Self.services(called: finding.service.name, by: finding.badRows.map(\.source.caller))
    if let id = meant.first(where: facts.absentServices.values.contains) {
      sayAbsent(id, calledAs: service)
      if let told = problems.firstIndex(where: { $0.code == .noEndpoint && $0.dependents.contains(id) }) {
        problems[told].dependents.insert(finding.service.id)
      }
      return false
    }
    // Calls to a port that the service lacks fail in the same way, and go on failing.
    return graph.services[service].flow.latest.failures == 0
      && meant.compactMap(graph.index).contains { graph.services[$0].party.kind == .service }
  }

  private func index(of party: RefusedCall.Party) -> Int? {
    graph.index(of: party.isInMesh ? party.id : "outside/\(party.name)")
  }

  private mutating func suspectTrial() {
    guard let began = facts.trialBegan else { return }
    for index in problems.indices where [.callsRefused, .serviceFailing, .missingDestination].contains(problems[index].code) {
      guard problems[index].since + 10_000 >= began else { continue }
      let abort = "if the change on trial is the cause: mesh-node trial abort"
      problems[index].remedy = problems[index].remedy.map { "\($0); \(abort)" } ?? abort
    }
  }

  // MARK: Refusals

  private mutating func judgeRefusals() {
    let refusals = facts.refusals.filter { $0.lastMinute > 0 && $0.sinceLast <= HealthRules.refusalMilliseconds }
      .filter { !judgeAsEffectOfStop($0) }
    let findings = RefusalFinding.all(in: refusals)
    for finding in findings.prefix(InspectionLimits.refusalProblemsMax) {
      let service = index(of: finding.service)
      say(
        .callsRefused, finding.level, since: facts.now - min(facts.now, finding.age), finding.sentence,
        service.map { Self.link("service", "name", graph.services[$0].party.id) } ?? "map", service: service
      ) {
        $0.refusal = finding.reason
        $0.weight = finding.refusals.reduce(0) { $0 &+ $1.lastMinute }
        $0.remedy = finding.remedy
      }
    }
    if let level = findings.dropFirst(InspectionLimits.refusalProblemsMax).first?.level {
      say(.callsRefused, level, "The mesh refuses further calls; mesh-node top lists them", "map")
    }
    for refusal in refusals {
      guard let service = index(of: refusal.call.service) else { continue }
      let level = RefusalFinding.level(of: refusal)
      let caller = graph.index(of: refusal.call.caller.id)
      services[service] = max(services[service], level)
      for line in graph.services[service].callers where graph.lines[line].from == caller {
        lines[line] = max(lines[line], level)
      }
    }
  }

  /// Calls go in plain text while the caller's node or the called workload is stopped. Turning off STRICT would not help, so
  /// these refusals are no problem of their own. True for such a refusal.
  private mutating func judgeAsEffectOfStop(_ refusal: RecentRefusal) -> Bool {
    guard refusal.call.reason == .mutualTLSRequired, let node = facts.addresses[refusal.call.caller.name] else { return false }
    guard let since = facts.aliveSince[node] else {
      let text = "The applications of \(node) call without their node, and STRICT mutual TLS refuses them"
      guard !problems.contains(where: { $0.refusal == .mutualTLSRequired && $0.nodes == [node] }) else { return true }
      say(.callsRefused, .failing, text, Self.link("nodes", "node", node)) {
        $0.nodes = [node]
        $0.refusal = .mutualTLSRequired
        $0.remedy = "start \(node)"
      }
      return true
    }
    let hasReturned =
      since + 10_000 >= facts.now - min(facts.now, refusal.sinceLast) && since > facts.now - min(facts.now, refusal.sinceFirst)
    // The callers' node counts the calls to a port without a workload as failures.
    return hasReturned || refusal.call.service == .unknown
  }

  private mutating func judgeGuards() {
    for (object, reason) in facts.openGuards {
      say(.openGuard, .failing, "\(object): \(reason)", Self.link("config", "object", object))
    }
  }
}
