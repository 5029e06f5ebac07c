import AdminProtocol
import FoundationEssentials
import Glibc
import MeshObjects
import NodeSetup
import Primitives

/// The demo until Ctrl-C: supervises the processes, generates traffic, and shows what happens.
final class DemoSession {
  private let demo: DemoCluster
  private let options: DemoOptions
  private var screen: DemoScreen
  private var failover = FailoverWatch()
  private var traffic: TrafficGenerator?
  private var members: [MemberInfo] = []
  /// The node that responded last. It is tried first, so that a hung node delays only one poll.
  private var client: AdminClient?
  /// Whether the Gateway has been seen at `plan.gatewayPort`. From then on, a move to any port but the files' is the user's
  /// choice.
  private var hasReachedDemoPort: Bool = false
  private var toldNotes: Set<String> = []
  private let began: ContinuousClock.Instant = .now

  /// Traffic starts after this time even if the demo has never become ready.
  private static let startTime: Duration = .seconds(15)
  /// The revision that the nodes serve, and since when. Traffic percentages are measured from that time.
  private var revision: (number: UInt64, since: ContinuousClock.Instant) = (0, .now)
  /// The window over which request rates are computed.
  private static let window: Duration = .seconds(10)

  static func isEnd(_ signal: Int32) -> Bool { [SIGINT, SIGTERM, SIGHUP].contains(signal) }

  init(_ demo: DemoCluster, _ options: DemoOptions) {
    self.demo = demo
    self.options = options
    screen = DemoScreen(NextCommands(demo.plan, program: options.programs.meshNode))
  }

  func run() throws -> ExitStatus {
    let plan = demo.plan
    let nodes = plan.startsNodes ? "\(plan.nodes.count) nodes and " : ""
    Terminal.line("starting \(nodes)\(plan.workloads.count) workloads, logs in \(demo.logDirectory)")
    defer {
      Terminal.line("ending the demo …")
      traffic?.stop()
      demo.stopAll()
      if plan.startsNodes { try? FileManager.default.removeItem(atPath: plan.file.demoDirectory) }
    }
    if plan.startsNodes { try demo.startStandIns() }
    try demo.startAll()
    var keyboard = Keyboard()
    defer { keyboard.restore() }
    var nextLook = ContinuousClock.now
    var pagesBefore = TrafficGenerator.Counts()
    while true {
      let signals = Signals.pending()
      let keys = keyboard.read()
      if signals.contains(where: Self.isEnd) || keys.contains(UInt8(ascii: "q")) { return .done }
      if plan.startsNodes, keys.contains(UInt8(ascii: "k")) { killLeader() }
      let events = try demo.supervise(restartAfter: options.restartAfter)
      for event in events {
        screen.note(event.text)
        if let node = event.endedNode { failover.nodeEnded(node, at: .now, pages: pagesBefore) }
      }
      pagesBefore = traffic?.counts ?? .init()
      if ContinuousClock.now >= nextLook || !events.isEmpty || !keys.isEmpty || signals.contains(SIGWINCH) {
        look()
        nextLook = .now + (traffic == nil || failover.isRecent(at: .now) ? .milliseconds(100) : .seconds(1))
      }
      Signals.wait(on: keyboard.descriptors, timeout: min(.milliseconds(200), ContinuousClock.now.duration(to: nextLook)))
    }
  }

  private func killLeader() {
    look()
    guard let leader = members.leader, demo.isRunning(leader) else {
      return screen.note("there is no leader to kill at the moment")
    }
    demo.killNow(leader)
  }

  /// Polls the cluster, starts the traffic once the page is served, and redraws the screen.
  private func look() {
    let roles = askCluster()
    for text in failover.observe(members, roles, at: .now) { screen.note(text) }
    if let latest = members.compactMap(\.revision).max(), latest > revision.number { revision = (latest, .now) }
    if let client { keepPort(client) }
    if traffic == nil, isServing { startTraffic() }
    if traffic == nil, began.duration(to: .now) > Self.startTime { tellObstacles() }
    screen.show(view(roles), at: .now)
  }

  private func askCluster() -> [RoleInfo] {
    let sockets = demo.plan.nodes.filter { demo.isRunning($0.name.string) }.map { AdminSocket(of: $0, in: demo.plan.file) }
    let answer: (client: AdminClient, members: [MemberInfo], roles: [RoleInfo])? = NodeFallback.firstAnswer(
      among: sockets, from: client?.node
    ) {
      ($0, try $0.call(AdminAPI.members, timeout: .seconds(1)), try $0.call(AdminAPI.roles, timeout: .seconds(1)))
    }
    client = answer?.client
    members = answer?.members ?? []
    return answer?.roles ?? []
  }

  /// Moves the Gateway to the port on which the demo serves the page (`plan.gatewayPort`). It does so at the start, and again
  /// whenever applying the files has put the Gateway back on the port that is written in them (`plan.writtenPort`).
  private func keepPort(_ client: AdminClient) {
    let plan = demo.plan
    let filesHaveOtherPort = plan.gatewayPort != plan.writtenPort
    let mayNeedMove: Bool = !hasReachedDemoPort || filesHaveOtherPort
    guard plan.startsNodes, mayNeedMove, members.leader != nil else { return }
    guard let gateway = try? DemoGateway(asking: client), let currentPort = gateway.port else { return }
    if currentPort == plan.gatewayPort { hasReachedDemoPort = true }
    let isBackAtWrittenPort: Bool = currentPort == plan.writtenPort
    guard !hasReachedDemoPort || isBackAtWrittenPort else { return }
    let hasMoved: Bool = (try? gateway.move(to: plan.gatewayPort)) != nil
    guard hasMoved else { return }
    if options.port == nil {
      screen.note(
        "moved the Gateway from port \(currentPort) back to \(plan.gatewayPort), as in its files; "
          + "--port \(currentPort) keeps it"
      )
    }
  }

  private var gateways: [String] {
    demo.plan.startsNodes ? demo.plan.gateways.prefix(1).map(\.address) : members.filter(\.gateway).map(\.address)
  }

  /// Traffic waits until the page is served, or both the demo and the mesh would count the start-up as failures.
  private var isServing: Bool {
    func serves(_ address: String) -> Bool {
      let page = PageClient(address: address, port: demo.plan.gatewayPort, timeout: .seconds(1)).request("GET", "/productpage")
      return page?.status == 200
    }
    if began.duration(to: .now) > Self.startTime { return gateways.contains(where: serves) }
    let isWhole = demo.plan.startsNodes ? demo.whatIsMissing() == nil : areWorkloadsHealthy
    return isWhole && !gateways.isEmpty && gateways.allSatisfy(serves)
  }

  private var areWorkloadsHealthy: Bool {
    let healthy = ((try? client?.call(AdminAPI.workloads)) ?? []).filter { $0.health == "healthy" }
    return Set(healthy.map { "\($0.name)@\($0.node)" }).isSuperset(of: demo.plan.workloads.map(\.label))
  }

  /// Prints the problems that the node reports as keeping the page from being served.
  private func tellObstacles() {
    guard let client, let notes = try? client.call(AdminAPI.status, timeout: .seconds(1)).notes else { return }
    for note in notes where toldNotes.insert(note).inserted { screen.note("\(client.node): \(note)") }
  }

  private func startTraffic() {
    traffic = TrafficGenerator(gateways: gateways, port: demo.plan.gatewayPort, rate: options.rate, clients: 4)
    screen.note("the page is served; generating \(Int(options.rate)) page views a second")
    if demo.plan.startsNodes, let note = noteOnEditedFiles() { screen.note(note) }
  }

  /// Nodes read `config` only while their cluster has no configuration.
  private func noteOnEditedFiles() -> String? {
    guard let folder = demo.plan.configuration, let client else { return nil }
    let command = "mesh-node apply -f \(NextCommands.quoted(folder))"
    do {
      let edited = try client.apply(ConfigSources.read([folder]), isDryRun: true).changes.contains { change in
        // If the demo has moved the Gateway to another port, it differs from its file without any edit.
        let isMovedGateway =
          change.name == DemoGateway.name && demo.plan.gatewayPort != demo.plan.writtenPort
        return [.created, .configured].contains(change.knownAction) && !isMovedGateway
      }
      return edited ? "\(folder) differs from the configuration in force; to use the files, run: \(command)" : nil
    } catch { return "\(folder) cannot be applied as it is; to see why, run: \(command)" }
  }

  private func view(_ roles: [RoleInfo]) -> DemoView {
    var view = DemoView(ownsNodes: demo.plan.startsNodes, members: members, roles: roles)
    let down = Set(members.filter { $0.state != "alive" }.map(\.address))
    view.pages = (gateways.filter { !down.contains($0) } + gateways.filter(down.contains)).map {
      "http://\(AddressForm.hostPort($0, demo.plan.gatewayPort))/productpage"
    }
    view.processes = demo.children
    guard let traffic else { return view }
    let outage = failover.outage.map { (node: $0.node, pages: traffic.counts.since($0.pagesBefore)) }
    view.traffic = DemoView.Traffic(
      traffic.samples(since: .now - Self.window), sinceChange: traffic.samples(since: revision.since), traffic.counts,
      outage: outage)
    return view
  }
}
