import Cluster
import Consensus
import Inspection
import Membership
import Networking
import Primitives
import Transport

/// The traffic of all nodes at one moment.
public struct MeshTraffic: Sendable {
  /// Counts collections on this node.
  public var number: UInt64 = 0
  /// In milliseconds since 1970.
  public var time: UInt64 = 0
  public var calls = MeshCalls()
  /// By the nodes that send nothing there.
  public var ejected: [MeshHealth.Facts.EjectedEndpoint: [String]] = [:]
  public var missingDestinations: Set<MeshHealth.Facts.MissingDestination> = []
  public var refusals: [RecentRefusal] = []
  public var certificateNotes: Set<CertificateNote> = []
  public var storageTroubles: [NodeName: String] = [:]
  /// `TrafficReport.problems`
  public var problems: [NodeName: [String]] = [:]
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
    refusals += report.refusals ?? []
    certificateNotes.formUnion(report.certificateNotes ?? [])
    storageTroubles[node] = report.storageTrouble
    problems[node] = report.problems
  }
}

/// Asks all nodes who calls whom. Any number of viewers share one question a second.
public actor TrafficCollection {
  private struct Known {
    var names: [ServiceCall?] = []
    var version: UInt64?
    var report: TrafficReport?
    var events: [ClusterEvent] = []
    var eventsVersion: UInt64?
    var heard: Instant = .zero

    /// Another life of the node begins its events anew.
    mutating func take(_ report: TrafficReport) {
      if eventsVersion.map({ $0 >> 20 }) != report.eventsVersion.map({ $0 >> 20 }) { events = [] }
      events = (events + (report.events ?? [])).suffix(ClusterRecord.eventsMax)
      eventsVersion = report.eventsVersion
    }
  }

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let clock: WallClock
  private var nodes: [NodeName: Known] = [:]
  private var last: (traffic: MeshTraffic, at: Instant)?
  private var collecting: Task<MeshTraffic, Never>?
  private var histories: [String: (at: Instant, task: Task<[[CallNumbers]], Never>)] = [:]

  /// A page asks every two seconds.
  private static let pause: Duration = .seconds(1)
  private static let timeout: Duration = .milliseconds(900)
  /// A node that is only slow is not called silent.
  private static let silence: Duration = .seconds(5)

  public init(cluster: ClusterRuntime, system: SocketActorSystem, clock: WallClock) {
    (self.cluster, self.system, self.clock) = (cluster, system, clock)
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

  private func collect() async -> MeshTraffic {
    var questions: [NodeName: TrafficQuestion] = [:]
    for node in liveNodes {
      var question = TrafficQuestion()
      question.recent = true
      question.knownNames = nodes[node]?.version
      question.knownEvents = nodes[node]?.eventsVersion
      questions[node] = question
    }
    var hasNews = nodes.contains { questions[$0.key] == nil }
    nodes = nodes.filter { questions[$0.key] != nil }
    let answers = await ask(questions, within: Self.timeout)
    let now = EventLoop.monotonicNow()
    var traffic = MeshTraffic(number: (last?.traffic.number ?? 0) + 1, time: clock.milliseconds())
    for (node, answer) in answers.sorted(by: { $0.key < $1.key }) {
      var known = nodes[node] ?? Known()
      switch answer {
      case .success(let report):
        if let names = report.names { known.names = names }
        (known.version, known.report, known.heard) = (report.namesVersion, report, now)
        if report.eventsVersion != known.eventsVersion { hasNews = true }
        known.take(report)
        traffic.clockLeads[node] = report.time.map { Int64($0 / 1000) - Int64(traffic.time / 1000) }
      case .failure(let error):
        if error.code == .unknownTarget {
          traffic.silent[node] = "its version does not tell them"
        } else if now - known.heard > Self.silence {
          known.report = nil
          traffic.silent[node] = error.message
        }
      }
      nodes[node] = known
      if let report = known.report { traffic.add(report, of: node, known.names) }
    }
    traffic.refusals = RecentRefusal.merged(traffic.refusals)
    traffic.events = hasNews ? ClusterEvent.merged(nodes.values.map(\.events)) : last?.traffic.events ?? []
    last = (traffic, now)
    return traffic
  }

  private var liveNodes: [NodeName] { cluster.view.members.filter(\.state.isLive).map(\.name) }

  /// The last 15 minutes of a service in steps of 10 s: calls to it, and its own; with an empty id those of gateways, and all.
  public func history(of id: String) async -> [[CallNumbers]] {
    let now = EventLoop.monotonicNow()
    if let known = histories[id], now - known.at < Self.pause { return await known.task.value }
    histories = histories.filter { now - $0.value.at < Self.pause }
    let task = Task { await collectHistory(of: id) }
    histories[id] = (now, task)
    return await task.value
  }

  private func collectHistory(of id: String) async -> [[CallNumbers]] {
    var question = TrafficQuestion()
    question.history = id
    var sums = [[CallNumbers]](repeating: Array(repeating: CallNumbers(), count: CallSeriesSteps.count), count: 2)
    for (_, answer) in await ask(all: question, within: Self.timeout) {
      for (list, packed) in ((try? answer.get())?.history ?? []).prefix(sums.count).enumerated() {
        for (step, numbers) in ((try? CallNumbers.history(decoding: packed)) ?? []).enumerated() {
          sums[list][step].add(numbers)
        }
      }
    }
    return sums
  }

  /// The requests that have reached workloads, by `namespace/name@node`.
  ///
  /// - Parameter workloads: by their nodes, as `namespace/name`.
  public func received(by workloads: [NodeName: [String]]) async -> [String: ReceivedRequests] {
    let live = Set(liveNodes)
    let questions = workloads.filter { live.contains($0.key) }.mapValues { names in
      var question = TrafficQuestion()
      question.workloads = names
      return question
    }
    var received: [String: ReceivedRequests] = [:]
    for (node, answer) in await ask(questions, within: Self.timeout) {
      // Earlier versions tell them unasked, with their recent calls.
      for one in (try? answer.get())?.received ?? nodes[node]?.report?.received ?? [] {
        received["\(one.workload)@\(node)"] = one
      }
    }
    return received
  }

  /// The certificates that each node holds.
  public func certificates() async -> [NodeName: [CertificateSpan]] {
    var question = TrafficQuestion()
    question.certificates = true
    return await ask(all: question, within: Self.timeout).compactMapValues { (try? $0.get())?.certificates }
  }

  /// The rules for calls to a service: any node with a caller knows them. Empty: requests go to all of its endpoints.
  public func rules(of id: String) async -> [ServiceRule] {
    var question = TrafficQuestion()
    question.rules = id
    let local = cluster.local.name
    if let own = try? await ask([local: question], within: Self.timeout)[local]?.get().rules { return own }
    return await ask(all: question, within: Self.timeout).values.lazy.compactMap { (try? $0.get())?.rules }.first ?? []
  }

  // MARK: Asking

  private func ask(
    all question: TrafficQuestion, within timeout: Duration
  ) async -> [NodeName: Result<TrafficReport, MeshError>] {
    await ask(Dictionary(uniqueKeysWithValues: liveNodes.map { ($0, question) }), within: timeout)
  }

  private func ask(
    _ questions: [NodeName: TrafficQuestion], within timeout: Duration
  ) async -> [NodeName: Result<TrafficReport, MeshError>] {
    let grants = cluster.isWorker ? [:] : cluster.view.control.rights.workers
    return await ProxyFanOut(cluster: cluster, system: system).ask(Array(questions.keys), within: timeout) { node, proxy in
      let report = try await proxy.traffic(questions[node] ?? TrafficQuestion())
      return grants[node].map(report.confined) ?? report
    }
  }
}
