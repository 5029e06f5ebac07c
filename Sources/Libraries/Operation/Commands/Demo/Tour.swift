import AdminProtocol
import Glibc
import MeshObjects
import NodeSetup
import Primitives

/// A check that did not hold: what was expected and what was seen.
struct TourFailure: Error {
  let message: String
  init(_ message: String) { self.message = message }
}

/// The scripted demo: every step does something to the mesh, checks the effect, and prints the numbers it saw.
final class Tour {
  let demo: DemoCluster
  private var failures = 0
  private var step = 0
  private let started = ContinuousClock.now

  private init(_ demo: DemoCluster) { self.demo = demo }

  /// Unless `--config` names a cluster, the tour has its own files and addresses, so that it can run while the demo does.
  static func run(_ arguments: Arguments, _ options: DemoOptions) throws -> ExitStatus {
    let folder = arguments.value("config") == nil ? try TemporaryDirectory(for: "tour") : nil
    if let folder { try DemoFiles.write(in: folder.path, network: "127.0.2") }
    let file =
      try folder.map { try ClusterFile(readingFile: "\($0.path)/\(ClusterFile.standardPath)") } ?? DemoFiles.load(arguments)
    let plan = try DemoPlan(file: file, gatewayPort: options.port)
    var status: ExitStatus?
    // The logs of a failed step are worth keeping.
    defer { if status != .failed { folder?.remove() } }
    try DemoPreflight.prepare([plan], isFresh: true)
    status = try Tour(DemoCluster(plan: plan, options: options)).run()
    return status ?? .failed
  }

  private func run() throws -> ExitStatus {
    defer { demo.stopAll() }
    try demo.startAll()
    for (title, body) in steps {
      step += 1
      Terminal.line("\(Terminal.styled("[\(step)/\(steps.count)]", .dim)) \(Terminal.styled(title, .bold))")
      do { try body() } catch let failure as TourFailure {
        failures += 1
        Terminal.line("      \(Terminal.styled("FAILED", .red)) \(failure.message)")
        // Later steps need a healthy cluster, so restart whatever this step left stopped.
        try? restoreAll()
      }
      if Signals.pending().contains(where: { $0 == SIGINT || $0 == SIGTERM }) { throw CommandFailure("interrupted") }
    }
    let seconds = oneDecimal((ContinuousClock.now - started).inSeconds)
    if failures == 0 {
      Terminal.line("\(Terminal.styled("all \(steps.count) steps passed", .green)) in \(seconds) s")
      return .done
    }
    Terminal.line(
      "\(Terminal.styled("\(failures) of \(steps.count) steps failed", .red)) after \(seconds) s; logs in \(demo.logDirectory)")
    return .failed
  }

  private var steps: [(String, () throws -> Void)] {
    [
      ("three nodes form a cluster, roles are spread, workloads are healthy", formCluster),
      ("pages come through both gateways, from all versions of reviews", openPages),
      ("all reviews to v1", routeAllToV1),
      ("reviews 90 % v1, 10 % v2", splitReviews),
      ("jason's reviews to v2, everyone else's to v1", routeJason),
      ("delay fault: jason's ratings are 7 s late", delayRatings),
      ("abort fault: jason's ratings fail with 500", abortRatings),
      ("kill -9 the holder of configuration under load", { [self] in try killHolder(of: "configuration") }),
      ("kill -9 the holder of certificate-authority under load", { [self] in try killHolder(of: "certificate-authority") }),
      ("kill a workload under load", killWorkload),
      ("a release of a failing version of reviews is rolled back", releaseFailingReviews),
    ]
  }

  // MARK: Words for the steps

  func saw(_ text: String) { Terminal.line("      \(Terminal.styled("✓", .green)) \(text)") }

  func expect(_ holds: Bool, _ message: @autoclosure () -> String) throws {
    if !holds { throw TourFailure(message()) }
  }

  /// Polls until `condition` gives a value; fails after `limit` with what `describe` says.
  func eventually<Value>(
    within limit: Duration, _ what: String, _ condition: () throws -> Value?, describe: () -> String = { "" }
  ) throws -> Value {
    let deadline = ContinuousClock.now + limit
    while true {
      _ = try demo.supervise(restartAfter: nil)
      if let value = try? condition() { return value }
      guard ContinuousClock.now < deadline else {
        let detail = describe()
        throw TourFailure("\(what): not within \(Int(limit.inSeconds)) s\(detail.isEmpty ? "" : "; \(detail)")")
      }
      pause(.milliseconds(50))
    }
  }

  func client(avoiding node: String? = nil) throws -> AdminClient {
    guard let client = demo.anyClient(avoiding: node) else { throw TourFailure("no node runs") }
    return client
  }

  /// Applies one of the demo's example files and waits until every live node serves it.
  @discardableResult
  func apply(_ files: [String], avoiding node: String? = nil) throws -> ApplyReport {
    let sources: [ConfigSource]
    do {
      sources = try ConfigSources.read(files.map { demo.plan.example($0) })
    } catch let error as CommandFailure { throw TourFailure(error.message) }
    do {
      let report = try client(avoiding: node).apply(sources)
      try expect(report.lagging.isEmpty, "applied \(files), but \(report.lagging) do not serve revision \(report.revision)")
      return report
    } catch let failure as AdminFailure {
      throw TourFailure("applying \(files): \(failure.message)")
    }
  }

  func page(_ cookie: String? = nil, headers: [String] = [], gateway: ClusterFile.Node? = nil) throws -> PageAnswer {
    let gateway = gateway ?? demo.plan.gateways[0]
    let cookies = cookie.map { ["cookie: \($0)"] } ?? []
    guard
      let answer = PageClient(address: gateway.address, port: demo.plan.gatewayPort, timeout: .seconds(20))
        .request("GET", "/productpage", headers: cookies + headers)
    else { throw TourFailure("no answer from the gateway at \(gateway.address):\(demo.plan.gatewayPort)") }
    return answer
  }

  func login(_ user: String) throws -> String {
    let gateway = demo.plan.gateways[0]
    let answer = PageClient(address: gateway.address, port: demo.plan.gatewayPort)
      .request("POST", "/login", body: "username=\(user)&passwd=x")
    guard let answer, answer.status == 302, let cookie = answer.cookie("session") else {
      throw TourFailure(
        "login as \(user) answered \(answer.map { "\($0.status)" } ?? "nothing"), expected 302 with a session cookie")
    }
    return cookie
  }

  /// Kills a process and waits until it has ended. Otherwise `restoreAll` could mistake it for a running one.
  func kill(_ name: String) throws {
    demo.killNow(name)
    _ = try eventually(within: .seconds(30), "\(name) ends", { demo.isRunning(name) ? nil : true })
  }

  func restoreAll() throws {
    for child in demo.children where child.process == nil { try demo.restart(child.name) }
    _ = try eventually(
      within: .seconds(30), "all nodes and workloads are back", { demo.whatIsMissing() == nil ? true : nil },
      describe: describeCluster)
  }
}
