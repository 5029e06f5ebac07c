import Cluster
import Consensus
import Inspection
import Membership
import Networking
import Primitives
import Problems
import Traffic
import Transport

/// The traffic of all nodes at one moment.
public struct MeshTraffic: Sendable {
  /// The sequence number of this collection on this node.
  public var number: UInt64 = 0
  /// When the traffic was collected, in milliseconds since 1970.
  public var time: UInt64 = 0
  public var calls = MeshCalls()
  /// The ejected endpoints, each with the nodes that send nothing to it.
  public var ejected: [MeshHealth.Facts.EjectedEndpoint: [String]] = [:]
  public var missingDestinations: Set<MeshHealth.Facts.MissingDestination> = []
  public var strandedSubsets: Set<MeshHealth.Facts.StrandedSubset> = []
  public var refusals: [RecentRefusal] = []
  public var problems: [NodeName: [Problem]] = [:]
  /// The services whose last workload on each node has stopped lately.
  public var stoppedServices: [NodeName: [String]] = [:]
  /// The workloads that have failed their health checks repeatedly, as `namespace/name@node`.
  public var flapping: Set<String> = []
  /// The nodes on which a service's workload without a port keeps crashing, by the service's id.
  public var crashing: [String: [String]] = [:]
  public var links = LinkStates()
  var suspects = Suspects()
  /// The call details of the services in which some node suspects a problem.
  public var breakdown = CallBreakdown()
  /// What the nodes have kept of a sample of the requests that failed or were slow.
  public var failedRequests: [SeenRequest] = []
  /// Seconds by which the wall clocks of the nodes that have just answered are ahead of this one's.
  public var clockLeads: [NodeName: Int64] = [:]
  /// Live members whose numbers are missing, each with the reason.
  public var silent: [NodeName: String] = [:]
  /// The events of the cluster, without duplicates; oldest first.
  public var events: [ClusterEvent] = []

  mutating func add(_ report: TrafficReport, of node: NodeName, _ names: [ServiceCall?]) {
    if let recent = report.recent.flatMap({ try? RecentCalls(decoding: $0) }) { calls.add(recent, names, at: time) }
    for endpoint in report.ejected ?? [] { ejected[endpoint, default: []].append(node.string) }
    missingDestinations.formUnion(report.missing ?? [])
    strandedSubsets.formUnion(report.stranded ?? [])
    for service in report.crashing ?? [] { crashing[service, default: []].append(node.string) }
    refusals += report.refusals ?? []
    flapping.formUnion((report.flapping ?? []).map { "\($0)@\(node)" })
    links.add(unreached: report.unreached ?? [], returned: report.returned ?? [:], of: node.string, at: time)
    suspects.add(report.suspects ?? Suspects())
    if case let all = report.allProblems, !all.isEmpty { problems[node] = all }
    if let stopped = report.stoppedServices, !stopped.isEmpty { stoppedServices[node] = stopped }
  }

  fileprivate mutating func add(_ sum: TrafficSum, _ tables: [[ServiceCall?]], receivedAt received: UInt64) {
    for part in sum.parts where tables.indices.contains(part.table) {
      if let recent = try? RecentCalls(decoding: part.recent) { calls.add(recent, tables[part.table], at: time) }
    }
    for (node, report) in sum.rest.sorted(by: { $0.key < $1.key }) { add(report, of: node, []) }
    refusals += sum.refusals
    // A node's lead over the relay, plus the relay's lead over this node, in seconds.
    for (node, lead) in sum.clockLeads { clockLeads[node] = (lead + (Int64(sum.time) - Int64(clamping: received))) / 1000 }
  }
}

/// Two series of 15 minutes, summed over the running nodes.
public struct CallHistory: Sendable {
  public let series: [[CallNumbers]]
  /// Since when the series are complete, in milliseconds since 1970. A node's counts are lost when it ends or is reloaded.
  public let wholeSince: UInt64
}

/// Collects the traffic reports of all nodes. Any number of viewers share one query per second.
public actor TrafficCollection {
  /// The state cached from a relay's responses.
  private struct Relayed {
    var versions = TrafficSum.Versions()
    var tables: [[ServiceCall?]] = []
    var events: [ClusterEvent] = []
  }

  private struct GroupAnswer: Sendable {
    var sum: TrafficSum?
    var receivedAt: UInt64
    /// The nodes that were asked directly instead, and the errors of those that did not answer.
    var direct: [NodeName]
    var errors: [NodeName: MeshError]
  }

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let clock: WallClock
  private var nodes: [NodeName: NodeTraffic] = [:]
  private var groups: [RelayTree.Group: Relayed] = [:]
  /// The versions of the events in `last`, so that unchanged events are not merged again.
  private var eventsVersions: [UInt64?] = []
  private var last: (traffic: MeshTraffic, at: Instant)?
  /// Each node's latest breakdown, reused when a response is missing, as its report is.
  private var breakdowns: [NodeName: (at: Instant, part: CallBreakdown)] = [:]
  private var collecting: Task<MeshTraffic, Never>?
  private var histories: [String: (at: Instant, task: Task<CallHistory, Never>)] = [:]

  /// How long a collection is reused. A dashboard page asks every two seconds.
  private static let pause: Duration = .seconds(1)
  /// The timeout is generous, since faults often slow hosts and links just when their numbers are needed.
  private static let timeout: Duration = .seconds(2)
  /// How long a relay has to answer. It may have to open links first, which this node must open itself if it gives up.
  private static let relayTimeout: Duration = .seconds(4)
  /// How long a node's last report stands in for a missing answer, so that a slow node is not called silent.
  private static let silence: Duration = .seconds(5)

  public init(cluster: ClusterRuntime, system: SocketActorSystem, clock: WallClock) {
    self.cluster = cluster
    self.system = system
    self.clock = clock
  }

  public func traffic() async -> MeshTraffic {
    if let last, EventLoop.monotonicNow() - last.at < Self.pause { return last.traffic }
    if let collecting { return await collecting.value }
    let task = Task { await collect() }
    collecting = task
    let traffic = await task.value
    collecting = nil
    return traffic
  }

  /// The cluster's events. If a node is slow to answer, they are those of the former collection.
  public func events(within time: Duration) async -> [ClusterEvent] {
    let (results, collected) = AsyncStream.makeStream(of: [ClusterEvent].self)
    Task { collected.yield(await traffic().events) }
    return await result(by: .now + time) { await results.first { _ in true } } ?? last?.traffic.events ?? []
  }

  /// Adds up the totals of the relays and the reports of the nodes that were asked directly, and then fetches the details
  /// of the suspect services. The events of all are merged again only if one of their versions has changed.
  private func collect() async -> MeshTraffic {
    let tree: RelayTree = tree(asking: liveNodes)
    groups = groups.filter { tree.groups.contains($0.key) }
    async let directErrors: [NodeName: MeshError] = refresh(tree.direct, within: Self.timeout)
    let answers: [TaskResult<RelayTree.Group, GroupAnswer>] = await askAll(tree.groups) { await self.askForTotals(of: $0) }
    var direct = tree.direct
    var errors = await directErrors
    var traffic = MeshTraffic(number: (last?.traffic.number ?? 0) + 1, time: clock.milliseconds())
    var eventLists: [[ClusterEvent]] = []
    var versions: [UInt64?] = []
    for answer in answers {
      direct += answer.value.direct
      errors.merge(answer.value.errors) { $1 }
      guard let sum = answer.value.sum else { continue }
      // A relay leaves out the tables and events that this node has already.
      let cached: Relayed = groups[answer.key] ?? Relayed()
      let relayed = Relayed(versions: sum.versions, tables: sum.tables ?? cached.tables, events: sum.events ?? cached.events)
      groups[answer.key] = relayed
      traffic.add(sum, relayed.tables, receivedAt: answer.value.receivedAt)
      eventLists.append(relayed.events)
      versions.append(sum.versions.events.map(UInt64.init(truncatingIfNeeded:)))
    }
    for node in direct.sorted() {
      if let error = errors[node], nodes[node]?.report == nil {
        traffic.silent[node] = error.message
      }
      guard let known = nodes[node] else { continue }
      if let report = known.report { traffic.add(report, of: node, known.names) }
      traffic.clockLeads[node] = known.clockLead.map { $0 / 1000 }
      eventLists.append(known.events)
      versions.append(known.eventsVersion)
    }
    traffic.refusals = RecentRefusal.merged(traffic.refusals)
    await addDetails(to: &traffic, from: liveNodes.filter { errors[$0] == nil })
    let hasNewEvents: Bool = versions != eventsVersions
    eventsVersions = versions
    traffic.events = hasNewEvents ? ClusterEvent.merged(eventLists) : last?.traffic.events ?? []
    last = (traffic, EventLoop.monotonicNow())
    return traffic
  }

  /// Queries a group's relay, then any nodes missing from its totals directly, so that each node counts once.
  private func askForTotals(of group: RelayTree.Group) async -> GroupAnswer {
    let known: TrafficSum.Versions = groups[group]?.versions ?? TrafficSum.Versions()
    let reply: RelayReply? = await relays.ask(group.relay, about: group.nodes, within: Self.relayTimeout) { relay, request in
      var request: RelayRequest = request
      request.known = known
      return try await relay.collect(request)
    }
    let receivedAt: UInt64 = clock.milliseconds()
    let unreported: [NodeName] = group.nodes.filter { reply?.traffic == nil || reply?.answered.contains($0) != true }
    return GroupAnswer(
      sum: reply?.traffic, receivedAt: receivedAt, direct: unreported, errors: await refresh(unreported, within: Self.timeout))
  }

  /// Asks the nodes for their recent traffic, and returns the errors of those that did not answer.
  private func refresh(_ asked: [NodeName], within timeout: Duration) async -> [NodeName: MeshError] {
    guard !asked.isEmpty else { return [:] }
    let live: Set<NodeName> = Set(liveNodes)
    nodes = nodes.filter { live.contains($0.key) }
    let questions: [NodeName: TrafficQuestion] = asked.reduce(into: [:]) { $0[$1] = (nodes[$1] ?? NodeTraffic()).question }
    let answers: [NodeName: Result<TrafficReport, MeshError>] = await askDirectly(questions, within: timeout)
    let now: Instant = EventLoop.monotonicNow()
    var errors: [NodeName: MeshError] = [:]
    for (node, answer) in answers {
      switch answer {
      case .success(let report):
        nodes[node, default: NodeTraffic()].take(report, at: now, wallMilliseconds: clock.milliseconds())
      case .failure(let error):
        errors[node] = error
        nodes[node]?.clockLead = nil
        if let heard = nodes[node]?.heard, now - heard > Self.silence { nodes[node]?.report = nil }
      }
    }
    return errors
  }

  // MARK: As a relay

  /// Adds up the nodes' recent traffic. The reply omits the parts that the caller has in the `known` versions.
  func sum(of asked: [NodeName], besides known: TrafficSum.Versions, within timeout: Duration) async -> RelayReply {
    _ = await refresh(asked, within: timeout)
    let heard: [(name: NodeName, traffic: NodeTraffic)] = asked.compactMap { name in
      nodes[name].flatMap { $0.report == nil ? nil : (name, $0) }
    }
    return RelayReply(answered: heard.map(\.name), traffic: TrafficSum(of: heard, besides: known, at: clock.milliseconds()))
  }

  /// Collects the nodes' reports. Only the first carries the summed histories and the rules, which are equal on all nodes.
  func reports(_ questions: [NodeName: TrafficQuestion], within timeout: Duration) async -> RelayReply {
    let answers = await askDirectly(questions, within: timeout).compactMapValues { try? $0.get() }.sorted { $0.key < $1.key }
    let all: [TrafficReport] = answers.map(\.value)
    var reports: [TrafficReport] = all
    for index in reports.indices {
      reports[index].history = nil
      reports[index].rules = nil
    }
    if all.contains(where: { $0.history != nil }) { reports[0].history = Self.histories(of: all).map(CallNumbers.encode) }
    if let rules = all.lazy.compactMap(\.rules).first { reports[0].rules = rules }
    return RelayReply(answered: answers.map(\.key), reports: reports)
  }

  // MARK: Other questions

  private var liveNodes: [NodeName] { cluster.view.members.filter(\.state.isLive).map(\.name) }

  /// Asks for the calls to the suspect services, and then follows some of their bad requests.
  private func addDetails(to traffic: inout MeshTraffic, from asked: [NodeName]) async {
    let question = BreakdownQuestion(
      services: traffic.suspects.services, nodeCount: asked.count, sampled: traffic.suspects.failingServices)
    let reports: [NodeName: TrafficReport] = question.services.isEmpty ? [:] : await askForBreakdown(question, of: asked)
    let now = EventLoop.monotonicNow()
    breakdowns = breakdowns.filter { now - $0.value.at <= Self.silence * 2 }
    for (node, part) in Self.breakdowns(in: reports) { breakdowns[node] = (now, part) }
    traffic.breakdown = Self.sum(breakdowns.mapValues(\.part))
    let sample: [SampledRequest] = reports.values.flatMap { $0.sample ?? [] }.latest(atMost: question.sampleMax)
    guard !sample.isEmpty else { return }
    var following = TrafficQuestion()
    following.requestIDs = Array(Set(sample.map(\.id)))
    traffic.failedRequests = await askEachNode(reports.mapValues { _ in following }).flatMap { node, report in
      (report.requests ?? []).map { SeenRequest($0, on: node.string) }
    }
  }

  /// Full details of the calls to the given services, and per-node totals of all other calls.
  public func breakdown(of services: [String]) async -> CallBreakdown {
    let asked: [NodeName] = liveNodes
    let question = BreakdownQuestion(services: services, nodeCount: asked.count)
    return Self.sum(Self.breakdowns(in: await askForBreakdown(question, of: asked)))
  }

  private func askForBreakdown(_ breakdown: BreakdownQuestion, of asked: [NodeName]) async -> [NodeName: TrafficReport] {
    var question = TrafficQuestion()
    question.breakdown = breakdown
    return await askEachNode(asked.reduce(into: [:]) { $0[$1] = question })
  }

  private static func breakdowns(in reports: [NodeName: TrafficReport]) -> [NodeName: CallBreakdown] {
    reports.compactMapValues { $0.breakdown.flatMap { try? CallBreakdown(decoding: $0) } }
  }

  private static func sum(_ parts: [NodeName: CallBreakdown]) -> CallBreakdown {
    parts.sorted { $0.key < $1.key }.reduce(into: CallBreakdown()) { $0.add($1.value, of: $1.key.string) }
  }

  /// A service's inbound and outbound calls over 15 minutes, in 10 s steps. An empty id gives gateway calls and all calls.
  public func history(of id: String) async -> CallHistory {
    let now = EventLoop.monotonicNow()
    if let known = histories[id], now - known.at < Self.pause { return await known.task.value }
    histories = histories.filter { now - $0.value.at < Self.pause }
    let task = Task { await collectHistory(of: id) }
    histories[id] = (now, task)
    return await task.value
  }

  private func collectHistory(of id: String) async -> CallHistory {
    var question = TrafficQuestion()
    question.history = id
    let reports = Array(await askLiveNodes(question).values)
    let now: UInt64 = clock.milliseconds()
    let departures: [UInt64] = cluster.view.members.filter { !$0.state.isLive }.map { member in
      now - min(now, UInt64(max(0, (EventLoop.monotonicNow() - member.since).inMilliseconds)))
    }
    let wholeSince: UInt64 = (reports.compactMap(\.historyBegan) + departures).max() ?? 0
    return CallHistory(series: Self.histories(of: reports), wholeSince: min(now, wholeSince))
  }

  private static func histories(of reports: [TrafficReport]) -> [[CallNumbers]] {
    var sums = [[CallNumbers]](repeating: Array(repeating: CallNumbers(), count: CallSeriesSteps.count), count: 2)
    for report in reports {
      for (list, packed) in (report.history ?? []).prefix(sums.count).enumerated() {
        for (step, numbers) in ((try? CallNumbers.history(decoding: packed)) ?? []).enumerated() {
          sums[list][step].add(numbers)
        }
      }
    }
    return sums
  }

  /// The requests that have reached workloads, by `namespace/name@node`.
  ///
  /// - Parameter workloads: the workloads to ask each node about, as `namespace/name`.
  public func received(by workloads: [NodeName: [String]]) async -> [String: ReceivedRequests] {
    let live = Set(liveNodes)
    let questions = workloads.filter { live.contains($0.key) }.mapValues { names in
      var question = TrafficQuestion()
      question.workloads = names
      return question
    }
    var received: [String: ReceivedRequests] = [:]
    for (node, report) in await askEachNode(questions) {
      for one in report.received ?? [] {
        received["\(one.workload)@\(node)"] = one
      }
    }
    return received
  }

  /// The certificates that each node holds.
  public func certificates() async -> [NodeName: [CertificateSpan]] {
    var question = TrafficQuestion()
    question.certificates = true
    return await askLiveNodes(question).compactMapValues(\.certificates)
  }

  /// Fetches a service's routing rules from any node that calls it. If empty, requests go to all of its endpoints.
  public func rules(of id: String) async -> [ServiceRule] {
    var question = TrafficQuestion()
    question.rules = id
    let local = cluster.local.name
    if let own = await askEachNode([local: question])[local]?.rules { return own }
    return await askLiveNodes(question).values.lazy.compactMap(\.rules).first ?? []
  }

  // MARK: Asking

  private var relays: Relays { Relays(cluster: cluster, system: system) }

  /// Chooses the relays. A worker node gets none, since it may not read other nodes' reports through a relay either.
  private func tree(asking asked: [NodeName]) -> RelayTree {
    cluster.isWorker ? RelayTree(asking: asked, from: cluster.local.name, relays: []) : relays.tree(asking: asked)
  }

  private func askLiveNodes(_ question: TrafficQuestion) async -> [NodeName: TrafficReport] {
    await askEachNode(Dictionary(uniqueKeysWithValues: liveNodes.map { ($0, question) }))
  }

  /// Asks each node its own question, through a relay if it has one. A node for which its relay has no report is asked directly.
  private func askEachNode(_ questions: [NodeName: TrafficQuestion]) async -> [NodeName: TrafficReport] {
    let tree: RelayTree = tree(asking: Array(questions.keys))
    async let own: [NodeName: TrafficReport] = reports(of: tree.direct, questions)
    let answers = await askAll(tree.groups) { [relays] group -> [NodeName: TrafficReport] in
      let reply: RelayReply? = await relays.ask(group.relay, about: group.nodes, within: Self.relayTimeout) { relay, request in
        var request: RelayRequest = request
        request.questions = request.nodes.compactMap { questions[$0] }
        return try await relay.collect(request)
      }
      let relayed: [NodeName: TrafficReport] = Dictionary(zip(reply?.answered ?? [], reply?.reports ?? [])) { $1 }
      return await self.reports(of: group.nodes.filter { relayed[$0] == nil }, questions).merging(relayed) { $1 }
    }
    return answers.reduce(into: await own) { $0.merge($1.value) { $1 } }
  }

  private func reports(of asked: [NodeName], _ questions: [NodeName: TrafficQuestion]) async -> [NodeName: TrafficReport] {
    await askDirectly(asked.reduce(into: [:]) { $0[$1] = questions[$1] }, within: Self.timeout).compactMapValues {
      try? $0.get()
    }
  }

  private func askDirectly(
    _ questions: [NodeName: TrafficQuestion], within timeout: Duration
  ) async -> [NodeName: Result<TrafficReport, MeshError>] {
    let grants = cluster.isWorker ? [:] : cluster.view.control.rights.workers
    return await ProxyFanOut(cluster: cluster, system: system).ask(Array(questions.keys), within: timeout) { node, proxy in
      let report = try await proxy.traffic(questions[node] ?? TrafficQuestion())
      return grants[node].map(report.confined) ?? report
    }
  }
}
