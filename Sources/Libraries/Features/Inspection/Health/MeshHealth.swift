import Primitives
import Problems
import Telemetry

/// The problems of the mesh, one for each cause. Every node comes to the same judgement of the same facts.
public struct MeshHealth: Sendable {
  /// In the order of the graph's services and lines.
  public private(set) var services: [HealthLevel]
  public private(set) var lines: [HealthLevel]
  public private(set) var problems: [MeshProblem] = []

  /// From here on, people are told that all requests fail.
  private static let allShare: Double = 0.95

  private let graph: MeshGraph
  private let facts: Facts
  /// The ids of the services that are already reported as gone.
  private var absent: Set<String> = []

  public init(_ graph: MeshGraph, _ facts: Facts) {
    self.graph = graph
    self.facts = facts
    lines = graph.lines.map(\.flow.level)
    services = graph.services.map { _ in .usual }
    judgeNodes()
    judgeGateways()
    judgeDestinations()
    judgeEndpoints()
    let causes = problems.count
    judgeCalls()
    markFailingGateways()
    judgePastResets()
    judgeSlowServices()
    judgeRefusals(insertingAt: causes)
    judgeStoppedWorkloads()
    judgeGuards()
    markFailingCallers()
    suspectTrial()
    problems = problems.folded()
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

  private static func link(_ view: String, _ name: String, _ value: String) -> String {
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
        $0.remedy = "start it, or if it is gone for good: mesh-node forget \(node.name)"
      }
    }
    for host in facts.hostProblems {
      let link = host.nodes.first.map { Self.link("nodes", "node", $0) } ?? "nodes"
      let since = host.age.map { facts.now - min(facts.now, $0) }
      say(host.problem.code, host.problem.severity >= .error ? .failing : .atRisk, since: since, host.problem.text, link) {
        $0.nodes = host.nodes
        $0.remedy = host.problem.remedy
      }
    }
    for node in facts.nodes {
      guard let silence = node.silence, node.deadSince == nil else { continue }
      say(.nodeDown, .atRisk, "The numbers of node \(node.name) are missing: \(silence)", Self.link("nodes", "node", node.name))
      {
        $0.nodes = [node.name]
        $0.remedy = "run mesh-node check on a control node, and on \(node.name)"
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
    ) {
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

  /// The node whose address or name a party outside the mesh has.
  private func node(called name: String) -> String? {
    let label = String(name.prefix { $0 != "." })
    return facts.addresses[name] ?? (facts.addresses.values.contains(label) ? label : nil)
  }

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
    say(.noEndpoint, .failing, text, Self.link("services", "name", id), service: service) {
      $0.nodes = nodes
      $0.remedy = hosts.isEmpty ? "start it again" : "start it again on \(Self.list(hosts))"
      // Calls may have failed while its last workload was leaving.
      $0.dependents = [id]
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
      // A service without endpoints has not started yet, is drained or was removed. That matters only while its calls fail.
      guard service.endpoints > 0 || isCalled(index) && flow.numbers.failures > 0 else { continue }
      // A caller without endpoints is a client that nobody can call.
      if service.callers.isEmpty, !service.calls.isEmpty { continue }
      say(
        .noEndpoint, isCalled(index) && flow.minute.requests > 0 ? .failing : .atRisk, since: flow.failingSince,
        "\(service.party.name) has no healthy endpoint", Self.link("service", "name", service.party.id), service: index
      ) { [drained = facts.drainedHosts[service.party.id]?.first] in
        if let drained { $0.remedy = "its node is drained: mesh-node undrain \(drained)" }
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

  /// A call to the address of a workload that has gone looks like one to a server outside the mesh.
  private mutating func judgeStoppedWorkloads() {
    for (node, stopped) in facts.stoppedServices.sorted(by: { $0.key < $1.key }) where !stopped.isEmpty {
      let failing = problems.filter { $0.nodes == [node] && [.connect, .reset, .closed].contains($0.failure) }
      let called = failing.compactMap { $0.service.flatMap(graph.index) }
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
    let failing = graph.services.indices.filter { service in
      graph.services[service].callers.contains { lines[$0] == .failing }
    }
    let causes = failing.filter { service in !graph.services[service].calls.contains { lines[$0] == .failing } }
    for service in causes + failing.filter({ !causes.contains($0) }) { judgeFailures(of: service) }
  }

  /// Nobody calls a gateway, so its row shows the requests that it sends. Their services have the problem.
  private mutating func markFailingGateways() {
    for (index, service) in graph.services.enumerated() where service.party.kind == .gateway && !service.calls.isEmpty {
      if service.flow.level == .failing, service.flow.numbers.failedShare >= Self.allShare { services[index] = .failing }
    }
  }

  private mutating func judgePastResets() {
    for service in graph.services.indices where services[service] == .usual {
      let party = graph.services[service].party
      let resets = graph.services[service].callers.map { graph.lines[$0].flow }.filter(\.hadResets).map(\.failures).reduce(0, +)
      guard resets > 0 else { continue }
      say(
        .serviceFailing, .atRisk, "\(resets) connections to \(party.name) were reset lately, and none in the last seconds",
        Self.link("service", "name", party.id), service: service
      ) { $0.remedy = "unless it has restarted or failed over, read its log" }
    }
  }

  private mutating func judgeSlowServices() {
    for service in graph.services.indices where services[service] == .usual {
      let party = graph.services[service].party
      guard let (cause, remedy) = slowness(of: graph.services[service]) else { continue }
      say(.serviceSlow, .atRisk, "\(party.name) is slow: \(cause)", Self.link("service", "name", party.id), service: service) {
        $0.remedy = remedy ?? $0.remedy
      }
    }
  }

  private func slowness(of service: MeshGraph.Service) -> (cause: String, remedy: String?)? {
    let repair = "unless they are long polls, repair the application, and give its route a timeout"
    if !facts.unanswering.isEmpty, facts.unanswering.contains(service.party.id), !service.flow.answersLate {
      let cause = "requests have had no response for \(CallOutcome.unansweredAfterSeconds) s"
      return (cause, "test the way to its nodes with mesh-node check; if that works: \(repair)")
    }
    let slow = service.callers.filter { lines[$0] == .atRisk }
    guard !slow.isEmpty else { return nil }
    let flow = slow.reduce(into: CallFlow()) { $0.add(graph.lines[$1].flow) }
    if flow.isOftenAbandoned { return ("callers give up on \(Self.percent(flow.numbers.failedShare)) of its requests", repair) }
    let before = flow.usual.percentile(0.99).map { ", usually \(Self.time($0))" } ?? ""
    return ("p99 is \(Self.time(flow.p99 ?? 0))\(before)", nil)
  }

  private mutating func judgeFailures(of service: Int) {
    services[service] = .failing
    let party = graph.services[service].party
    if let cause = problems.firstIndex(where: { $0.service == party.id }) {
      // The problem that was already found for the service is the reason why it fails.
      problems[cause].level = .failing
      return
    }
    let failing = graph.services[service].callers.filter { lines[$0] == .failing }.map { graph.lines[$0] }
    let flow = failing.reduce(into: CallFlow()) { $0.add($1.flow) }
    if areRefusals(flow, at: service) { return }
    // The problem of the route is told under the name of its destination.
    if flow.fault?.outcome.failure == .missingDestination, !facts.missing.isEmpty { return }
    let callers = failing.map { graph.services[$0.from].party }
    if flow.fault?.outcome.failure == .dns, party.kind == .outside {
      let meant = Self.services(called: party.name, by: callers)
      if let id = meant.first(where: facts.absentServices.values.contains) { return sayAbsent(id, calledAs: service) }
      // Calls to a port that the service lacks fail in the same way, and go on failing.
      let isBack = meant.compactMap(graph.index).contains { graph.services[$0].party.kind == .service }
      if isBack, flow.latest.failures == 0 { return }
    }
    let change = change(before: flow, from: callers, to: party)
    let after = change.map { ", since revision \($0.revision)" } ?? ""
    let words = flow.fault?.words
    // The members of a cluster go on calling a lost one by its address, while their other connections work.
    let lost = flow.fault?.outcome.failure?.isOutOfReach == true ? facts.deadHosts[party.id] ?? [] : []
    let hosts = party.kind == .outside ? [node(called: party.name)].compactMap(\.self) : lost
    say(
      .serviceFailing, .failing, since: flow.failingSince,
      "\(party.name) fails \(Self.percent(flow.numbers.failedShare)) of its requests\(after): \(words?.cause ?? "see its latest failures")",
      change.map { "config?revision=\($0.revision)" } ?? Self.link("service", "name", party.id), service: service
    ) {
      $0.failure = flow.fault?.outcome.failure
      $0.remedy = words?.remedy
      $0.nodes = hosts
    }
  }

  /// A service that calls a failing service mostly fails because of that one.
  private mutating func markFailingCallers() {
    for index in problems.indices where problems[index].level == .failing {
      guard let service = problems[index].service.flatMap(graph.index) else { continue }
      for line in graph.services[service].callers where lines[line] == .failing {
        let caller = graph.services[graph.lines[line].from]
        if caller.endpointsUp > 0, caller.party != graph.services[service].party {
          problems[index].dependents.insert(caller.party.id)
        }
      }
    }
  }

  /// Callers' nodes count some refusals as failures of the service, which has never seen these calls.
  private func areRefusals(_ flow: CallFlow, at service: Int) -> Bool {
    let reasons: [RefusedCall.Reason] = flow.fault?.status == 0 ? [.denied, .noRoute] : [.registryOnly, .filterFailed]
    let refused = facts.refusals.filter { reasons.contains($0.call.reason) && index(of: $0.call.service) == service }
    return refused.reduce(0) { $0 &+ $1.lastMinute } > flow.minute.failures / 2
  }

  private func index(of party: RefusedCall.Party) -> Int? {
    graph.index(of: party.isInMesh ? party.id : "outside/\(party.name)")
  }

  /// The change with which the failures may have begun. Their start is known only to a step of 10 s.
  private func change(before flow: CallFlow, from callers: [CallParty], to called: CallParty) -> Facts.Change? {
    guard let moment = flow.failingSince else { return nil }
    let latest = facts.changes.last { change in
      (moment - min(moment, 10_000)...moment + 10_000).contains(change.time) && callers.contains { change.concerns($0, called) }
    }
    // A change within that step may as well have ended them. The latest numbers cover at most 15 s.
    return latest.flatMap { $0.time <= moment || facts.now >= $0.time + 15_000 && flow.latest.failures > 0 ? $0 : nil }
  }

  private mutating func suspectTrial() {
    guard let began = facts.trialBegan else { return }
    for index in problems.indices where [.callsRefused, .serviceFailing, .missingDestination].contains(problems[index].code) {
      guard problems[index].since + 10_000 >= began else { continue }
      let abort = "if the change on trial is the cause: mesh-node trial abort"
      problems[index].remedy = problems[index].remedy.map { "\($0); \(abort)" } ?? abort
    }
  }

  /// Not finer than somebody wants to read, so that the sentence stays while numbers move.
  private static func percent(_ share: Double) -> String {
    if share >= allShare { return "all" }
    return share < 0.1 ? "some" : "about \(Int((share * 10).rounded()) * 10) %"
  }

  private static func time(_ milliseconds: Double) -> String {
    milliseconds >= 1000
      ? "\(Int(milliseconds / 100) / 10).\(Int(milliseconds / 100) % 10) s" : "\(max(1, Int(milliseconds.rounded()))) ms"
  }

  // MARK: Refusals

  /// - Parameter place: among the problems. Refusals stand before failing calls, which they often cause.
  private mutating func judgeRefusals(insertingAt place: Int) {
    let refusals = facts.refusals.filter { $0.lastMinute > 0 && $0.sinceLast <= HealthRules.refusalMilliseconds }
      .filter { !judgeAsEffectOfStop($0) }
    let findings = RefusalFinding.all(in: refusals)
    let first = problems.count
    for finding in findings.prefix(InspectionLimits.refusalProblemsMax) {
      let service = index(of: finding.service)
      say(
        .callsRefused, finding.level, since: facts.now - min(facts.now, finding.age), finding.sentence,
        service.map { Self.link("service", "name", graph.services[$0].party.id) } ?? "map", service: service
      ) {
        $0.refusal = finding.reason
        $0.remedy = finding.remedy
      }
    }
    if let level = findings.dropFirst(InspectionLimits.refusalProblemsMax).first?.level {
      say(.callsRefused, level, "The mesh refuses further calls; mesh-node top lists them", "map")
    }
    let grave = first..<(first + problems[first...].count { $0.level == .failing })
    let moved = Array(problems[grave])
    problems.removeSubrange(grave)
    problems.insert(contentsOf: moved, at: place)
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
