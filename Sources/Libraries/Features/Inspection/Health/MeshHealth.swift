import Primitives
import Problems
import Telemetry

/// The problems of the mesh, one for each cause. Every node comes to the same judgement of the same facts.
public struct MeshHealth: Sendable {
  /// The health levels, in the order of the graph's services and edges.
  public private(set) var services: [HealthLevel]
  public private(set) var lines: [HealthLevel]
  public private(set) var problems: [MeshProblem] = []

  private let graph: MeshGraph
  private let facts: Facts
  private let calls: CallProblems

  public init(_ graph: MeshGraph, _ facts: Facts) {
    self.graph = graph
    self.facts = facts
    lines = graph.lines.map { _ in .usual }
    calls = CallProblems(graph, facts)
    services = graph.services.map { _ in .usual }
    // The order matters. The problems of nodes and gateways come first, because `folded` knows them by their position. Among
    // problems of equal rank, the earlier one is listed first.
    judgeNodes()
    judgeGateways()
    let nodeAndGatewayCount = problems.count
    judgeDestinations()
    judgeEndpoints()
    judgeEjections()
    judgeReplicas()
    // The next three build on each other: calls are linked to the problems of refusals, and stopped
    // workloads are recognised by failing calls.
    judgeRefusals()
    judgeCalls()
    judgeStoppedWorkloads()
    judgeGuards()
    // This adds to the remedies of the problems above, so it comes last.
    suspectTrial()
    problems = problems.folded(leading: nodeAndGatewayCount)
  }

  /// Adds a problem, and raises its service's level. `complete` sets any further fields.
  private mutating func say(
    _ code: Problem.Code, _ level: HealthLevel, since: UInt64? = nil, _ text: String, _ link: String, service: Int? = nil,
    _ complete: (inout MeshProblem) -> Void = { _ in }
  ) {
    if let service { services[service] = max(services[service], level) }
    var problem = MeshProblem(
      code: code, level: level, since: facts.now, text: text, remedy: code.entry.remedy, link: link,
      service: service.map { graph.services[$0].party.id })
    complete(&problem)
    problem.since = since ?? facts.earlierStarts[problem.key] ?? facts.now
    problems.append(problem)
  }

  static func link(_ view: String, _ name: String, _ value: String) -> String {
    "\(view)?\(name)=\(PercentEscape.encoded(value))"
  }

  public static func list(_ names: [String]) -> String {
    guard names.count > 1, let last = names.last else { return names.first ?? "" }
    return names.count > 4 ? names.listed(atMost: 3) : "\(names.dropLast().joined(separator: ", ")) and \(last)"
  }

  // MARK: Nodes

  private mutating func judgeNodes() {
    let dead = facts.nodes.filter { $0.deadSince != nil }
    if facts.isQuorumLost { judgeQuorum(without: dead.filter(\.isVoter)) }
    for node in dead where !facts.isQuorumLost || !node.isVoter { judgeDeath(of: node) }
    judgeLinks()
    for host in facts.hostProblems {
      let link = host.nodes.first.map { Self.link("nodes", "node", $0) } ?? "nodes"
      let since = host.age.map { facts.now - min(facts.now, $0) }
      let level: HealthLevel = host.problem.severity >= .error ? .failing : .atRisk
      say(host.problem.code, level, since: since, host.problem.text, link, service: host.problem.service.flatMap(graph.index)) {
        $0.service = host.problem.service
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

  private mutating func judgeDeath(of node: Facts.Node) {
    let calledOrphans = node.orphans.filter { id in graph.index(of: id).map { isCalled($0) } ?? false }
    let stranded = facts.stranded.filter { $0.node == node.name && !calledOrphans.contains($0.service) }
    let destinations: [String] =
      calledOrphans.map(Self.short) + stranded.map { "subset \($0.subset) of \(Self.short($0.service))" }.sorted()
    let closed = facts.closedGateways.filter { $0.deadNodes.contains(node.name) }.map(\.object)
    let lost = destinations + closed
    let lacking = destinations.isEmpty ? "gateway" : "endpoint"
    var rest = lost.isEmpty ? "the others have taken over" : "\(Self.list(lost)) had no other \(lacking)"
    let waiting: UInt64 = facts.breakdown.requests(awaiting: node.name)
    if waiting > 0 {
      rest += ", and \(waiting) \(waiting == 1 ? "request waits" : "requests wait") for it"
    }
    for index in stranded.compactMap({ graph.index(of: $0.service) }) { services[index] = .failing }
    say(
      .nodeDown, destinations.isEmpty ? .atRisk : .failing, since: node.deadSince, "Node \(node.name) is dead; \(rest)",
      Self.link("nodes", "node", node.name)
    ) {
      $0.nodes = [node.name]
      $0.dependents = Set(node.orphans + stranded.map(\.service))
      $0.remedy = "start it, or if it is gone for good: mesh-node node forget \(node.name)"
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
    if let wait = facts.waitForFounders {
      return say(.noQuorum, .failing, "The cluster has not begun, and is \(wait)", "nodes") {
        $0.remedy = "start \(Self.list(names))"
        $0.nodes = names
      }
    }
    let absence = if facts.hasRefusedVoters { "refused or down" } else if facts.absentVoters.isEmpty { "dead" } else { "down" }
    let state = (names.count == 1 ? "is " : "are ") + absence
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
    // A stopped node has deregistered its gateways, so it is unknown which ones it ran.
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

  /// Whether the service was called in the last 15 minutes.
  private func isCalled(_ service: Int) -> Bool { !graph.services[service].callers.isEmpty }

  // MARK: Services

  private mutating func judgeDestinations() {
    for one in facts.missing {
      let hidden = facts.undiscoveredHosts[one.destination]
      let service = graph.index(of: one.service)
      let share = one.percent < 100 ? "\(one.percent) % of its requests" : "its requests"
      let cause = hidden.map { "whose namespace \($0) the discoverySelectors do not select" } ?? "which is not defined"
      // A host that is not a service is absent from the graph, and is reported only while requests to it fail.
      say(
        .missingDestination, service.map(isCalled) ?? true ? .failing : .atRisk,
        "\(Self.short(one.service)): \(one.object) sends \(share) to \(one.destination), \(cause)",
        Self.link("config", "object", one.object), service: service
      ) {
        if let hidden { $0.remedy = "label the namespace \(hidden), or select it in the mesh's discoverySelectors" }
      }
    }
  }

  /// Reports the services that should serve, but have no healthy endpoint.
  private mutating func judgeEndpoints() {
    for (index, service) in graph.services.enumerated() where service.party.kind == .service && service.endpointsUp == 0 {
      let flow = service.flow
      let party = service.party
      let crash = facts.crashedReplicas[party.id].map { ": \(Self.list($0)) crashed" }
      // A service without endpoints is drained or was removed, and a young one is starting. That matters only while its calls fail.
      let shouldServe = crash != nil || (service.endpoints > 0 && !facts.youngServices.contains(party.id))
      guard shouldServe || (isCalled(index) && flow.numbers.failures > 0) else { continue }
      // A caller without endpoints is a client that nobody can call.
      if service.callers.isEmpty, !service.calls.isEmpty, crash == nil { continue }
      let lack: EndpointLack = lackOfEndpoints(at: index)
      let selector = facts.emptySelectors[party.id].map { ": its selector \($0) matches no workload" }
      let undrain = facts.drainedHosts[party.id]?.first.map { "its node is drained: mesh-node node undrain \($0)" }
      say(
        .noEndpoint, isCalled(index) && flow.minute.requests > 0 ? .failing : .atRisk, since: flow.failingSince,
        "\(party.name) \(lack.state)\(crash ?? selector ?? "")", Self.link("service", "name", party.id), service: index
      ) { [hosts = facts.hosts[party.id] ?? []] in
        $0.remedy = undrain ?? "\(lack.advice); see \(Self.describing(party))"
        $0.hosts = hosts
        $0.nodes = lack.nodes
      }
    }
  }

  /// The words for a service without a healthy endpoint.
  private struct EndpointLack {
    let state: String
    let advice: String
    /// If the service's workloads have stopped, the nodes on which they probably ran.
    var nodes: [String] = []
  }

  /// Tells three cases apart: the selector matches nothing, the endpoints fail their health check, or the workloads have
  /// stopped.
  private func lackOfEndpoints(at index: Int) -> EndpointLack {
    let service = graph.services[index]
    let party = service.party
    let change = calls.diagnosis.findings.first { $0.service == party }.flatMap(calls.onsets.change)
    let since = change.map { ", since revision \($0.revision)" } ?? ""
    let unhealthy: String = "has no healthy endpoint\(since)"
    if facts.emptySelectors[party.id] != nil {
      return EndpointLack(state: unhealthy, advice: "correct the selector, or start such a workload")
    }
    if service.endpoints != 0 { return EndpointLack(state: unhealthy, advice: "find out why its health check fails") }
    let formerNodes = facts.stoppedServices.filter { $0.value.contains(party.id) }.keys.sorted()
    let stopped: String = "has no workload any more"
    if formerNodes.isEmpty { return EndpointLack(state: stopped, advice: "start it again", nodes: stoppedNodes) }
    return EndpointLack(state: stopped, advice: "start it again on \(Self.list(formerNodes))", nodes: formerNodes)
  }

  private mutating func judgeEjections() {
    for (id, ejected) in Dictionary(grouping: facts.ejected, by: \.key.service).sorted(by: { $0.key < $1.key }) {
      let nodes = Set(ejected.flatMap(\.value)).sorted()
      let count = graph.index(of: id).map { graph.services[$0].endpoints } ?? 0
      let names = Set(ejected.map { facts.ejectedReplicas[$0.key] ?? $0.key.name }).sorted()
      let replicas = count > 1 && names.count >= count ? "all \(count) replicas" : Self.list(names)
      let verb = nodes.count == 1 ? "sends" : "send"
      say(
        .endpointEjected, .atRisk,
        "\(Self.list(nodes)) \(verb) nothing to \(replicas) of \(Self.short(id)) for a while: "
          + "outlier detection has ejected \(names.count == 1 ? "it" : "them") after too many failures",
        Self.link("service", "name", id), service: graph.index(of: id))
    }
  }

  private static func describing(_ party: CallParty) -> String {
    "mesh-node describe service \(party.name)\(party.namespaceOption)"
  }

  private mutating func judgeReplicas() {
    for (id, crashed) in facts.crashedReplicas.sorted(by: { $0.key < $1.key }) {
      if let index = graph.index(of: id), graph.services[index].endpointsUp == 0 { continue }
      say(
        .replicaUnhealthy, .atRisk, "\(Self.short(id)): \(Self.list(crashed)) crashed", Self.link("service", "name", id),
        service: graph.index(of: id)
      ) { $0.remedy = "start it again, or run mesh-node workload withdraw on its node" }
    }
    for (id, nodes) in facts.crashingClients.sorted(by: { $0.key < $1.key }) {
      say(
        .replicaUnhealthy, .atRisk,
        "\(Self.short(id)) on \(Self.list(nodes.sorted())) has crashed several times in two minutes",
        Self.link("service", "name", id), service: graph.index(of: id)
      ) {
        $0.service = id
        $0.remedy = "read the output of its mesh-node run"
      }
    }
    for id in Set(facts.unhealthyReplicas.keys).union(facts.flappingReplicas.keys).sorted() {
      guard let index = graph.index(of: id), graph.services[index].endpointsUp > 0, isCalled(index) else { continue }
      let service = graph.services[index]
      let lost = facts.unhealthyReplicas[id] ?? []
      let flapping = facts.flappingReplicas[id] ?? []
      let text =
        lost.count > flapping.count
        ? "\(service.party.name) has lost \(lost.count) of \(service.endpoints) replicas: the health check fails for \(Self.list(lost.sorted()))"
        : "\(service.party.name) keeps losing replicas: \(Self.list(flapping)) crashed or failed the health check several times in two minutes"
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
      // The called node reports refusals, since it knows the policy.
      guard finding.symptom != .refusal else {
        guard let refusalProblem = problems.firstIndex(where: { $0.refusal != nil && $0.service == finding.service.id }) else {
          continue
        }
        problems[refusalProblem].explainedFindings.formUnion(calls.consequences(of: index))
        problems[refusalProblem].precededFindings.formUnion(calls.possibleConsequences(of: index))
        continue
      }
      let problem = calls.problem(of: index)
      services[service] = max(services[service], problem.level)
      for line in problem.lines ?? [] { lines[line] = max(lines[line], problem.level) }
      problems.append(problem)
    }
    // Nobody calls a gateway, so its row shows the requests that it sends.
    for (index, service) in graph.services.enumerated() where service.party.kind == .gateway {
      if service.flow.numbers.failedShare > HealthRules.majority, service.calls.contains(where: { lines[$0] == .failing }) {
        services[index] = .failing
      }
    }
  }

  private func index(of party: RefusedCall.Party) -> Int? {
    graph.index(of: party.isInMesh ? party.id : "outside/\(party.name)")
  }

  private mutating func suspectTrial() {
    guard let began = facts.trialBegan else { return }
    for index in problems.indices where [.callsRefused, .serviceFailing, .missingDestination].contains(problems[index].code) {
      // A problem's start is known only to one time step.
      guard problems[index].since + CallSeriesSteps.milliseconds >= began else { continue }
      let abort = "if the change on trial is the cause: mesh-node trial abort"
      problems[index].remedy = problems[index].remedy.map { "\($0); \(abort)" } ?? abort
    }
  }

  // MARK: Refusals

  private mutating func judgeRefusals() {
    // Anybody can be refused at a gateway. That matters only if it costs successes, or has begun with a change.
    let losses = calls.diagnosis.findings.filter { $0.symptom == .refusal && $0.service.kind == .gateway }
    let gateways = Set(losses.map(\.service.id))
    func usedToSucceed(_ finding: CallFinding) -> Bool {
      (facts.breakdown.usual[finding.badRows[0].source.pair]?.answers.successes ?? 0) > 0
    }
    let outages = losses.filter(usedToSucceed).map(\.service.id)
    let recentRefusals = facts.refusals.filter { $0.lastMinute > 0 && $0.sinceLast <= HealthRules.refusalMilliseconds }
      .filter { !$0.isOfStrangers || gateways.contains($0.call.service.id) || hasBegunWithChange($0) }
      .filter { !hasEndedWithChange($0) }
    // A refusal that a stopped node or workload causes is reported as that, if at all.
    var refusals: [RecentRefusal] = []
    for refusal in recentRefusals {
      let isEffectOfStop: Bool = judgeAsEffectOfStop(refusal)
      if !isEffectOfStop { refusals.append(refusal) }
    }
    let findings = RefusalFinding.all(in: refusals)
    for finding in findings.prefix(InspectionLimits.refusalProblemsMax) {
      let service = index(of: finding.service)
      let isOutage = outages.contains(finding.service.id) && finding.reason != .rateLimited
      say(
        .callsRefused, isOutage ? .failing : finding.level, since: facts.now - min(facts.now, finding.age), finding.sentence,
        service.map { Self.link("service", "name", graph.services[$0].party.id) } ?? "map", service: service
      ) {
        $0.refusal = finding.reason
        $0.callers = Set(finding.refusals.map(\.call.caller.id))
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

  /// Whether frequent refusals began at most one and a half time steps after a change that concerns them.
  private func hasBegunWithChange(_ refusal: RecentRefusal) -> Bool {
    let isFrequent: Bool = refusal.lastMinute >= HealthRules.requestsMin / 2
    guard isFrequent else { return false }
    return hasChange(for: refusal) { changeAge in
      // At most one of these two is not 0. A change that seems slightly late is accepted, because the times are inexact.
      let changeLead: UInt64 = Self.time(fromAge: changeAge, toAge: refusal.sinceFirst)
      let changeLag: UInt64 = Self.time(fromAge: refusal.sinceFirst, toAge: changeAge)
      return changeLag <= HealthRules.changeMarginMilliseconds && changeLead <= CallSeriesSteps.milliseconds * 3 / 2
    }
  }

  /// Whether the refusals have stopped, and a change that concerns them came after the first one and around or after the last.
  private func hasEndedWithChange(_ refusal: RecentRefusal) -> Bool {
    let margin = HealthRules.changeMarginMilliseconds
    let refusingTime: UInt64 = min(60_000, Self.time(fromAge: refusal.sinceFirst, toAge: refusal.sinceLast))
    let meanGap: UInt64 = refusingTime / (max(2, refusal.lastMinute) - 1)
    // A caller that calls rarely may only be pausing, so the silence must outlast two of its gaps between refusals.
    let hasStopped: Bool = refusal.sinceLast > 2 * max(margin, meanGap)
    guard hasStopped else { return false }
    return hasChange(for: refusal) { changeAge in
      let isWellAfterFirst: Bool = Self.time(fromAge: refusal.sinceFirst, toAge: changeAge) > margin
      let isWellBeforeLast: Bool = changeAge >= refusal.sinceLast + margin
      return isWellAfterFirst && !isWellBeforeLast
    }
  }

  /// The milliseconds from one event to a second, or 0 if the second came first. An age is the time since an event, so the
  /// earlier event has the greater age.
  private static func time(fromAge first: UInt64, toAge second: UInt64) -> UInt64 { first - min(first, second) }

  /// Whether a change of the configuration concerns the refused calls, and `fits` accepts its age in milliseconds.
  private func hasChange(for refusal: RecentRefusal, aged fits: (UInt64) -> Bool) -> Bool {
    guard let service = index(of: refusal.call.service).map({ graph.services[$0].party }) else { return false }
    // Strangers are refused at a gateway, so `service` is that gateway. Changes are matched against the calls that a gateway
    // sends, and a request that is refused there is sent `.nowhere`.
    let ends: (caller: CallParty, called: CallParty)? =
      refusal.isOfStrangers
      ? (service, .nowhere) : graph.index(of: refusal.call.caller.id).map { (graph.services[$0].party, service) }
    guard let ends else { return false }
    return facts.changes.contains { fits(facts.now - min(facts.now, $0.time)) && $0.concerns(ends.caller, ends.called) }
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
    let firstRefusal: UInt64 = facts.now - min(facts.now, refusal.sinceFirst)
    let lastRefusal: UInt64 = facts.now - min(facts.now, refusal.sinceLast)
    // The refusals began before the node came back, and ended within ten seconds of that.
    let hasReturned = since + 10_000 >= lastRefusal && since > firstRefusal
    // No service is known at the called port, as when its workload has stopped. The callers' node counts such calls as
    // failures.
    let isPortWithoutWorkload: Bool = refusal.call.service == .unknown
    return hasReturned || isPortWithoutWorkload
  }

  private mutating func judgeGuards() {
    for open in facts.openGuards {
      say(.openGuard, .failing, "\(open.object): \(open.reason)", Self.link("config", "object", open.object))
    }
  }
}
