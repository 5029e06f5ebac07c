import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let rollout: Command = Command(
    "rollout", .traffic, scope: .cluster,
    summary: "run a canary release with automatic rollback",
    discussion: "Without a subcommand, it lists the releases.",
    subcommands: [
      Subcommand(
        name: "start", scope: .cluster, operands: "SERVICE --to VERSION",
        summary: "shift traffic to a new version step by step",
        discussion: """
          The new version gets a growing share of the requests. It is promoted at the end, or rolled back as soon as it fails
          more often than the old version, or answers with more 3xx or 4xx. With --wait, the exit code is 0 after a promotion,
          1 after a rollback, and 4 if there is no verdict.
          """,
        examples: ["mesh-node rollout start reviews --to v2 --wait"],
        options: [
          "namespace", "wait", "timeout", "to", "from", "interval", "step-weight", "max-weight", "success-rate", "max-duration",
          "min-workloads", "force",
        ]),
      Subcommand(
        name: "status", scope: .cluster, operands: "[SERVICE]", isDefault: true,
        summary: "show the latest release of one service or of all",
        discussion: "With --wait, the exit code is 0 after a promotion, 1 after a rollback, and 4 if there is no verdict.",
        examples: ["mesh-node rollout status reviews"],
        options: ["namespace", "all-namespaces", "wait", "timeout", "to"]),
      Subcommand(
        name: "promote", scope: .cluster, operands: "SERVICE", summary: "send all requests to the new version now",
        examples: ["mesh-node rollout promote reviews"], options: ["namespace", "to", "force"]),
      Subcommand(
        name: "abort", scope: .cluster, operands: "SERVICE", summary: "roll a running release back now",
        examples: ["mesh-node rollout abort reviews --to v2"], options: ["namespace", "to", "force"]),
      Subcommand(
        name: "undo", scope: .cluster, operands: "SERVICE",
        summary: "roll the latest release back now, also after its promotion",
        examples: ["mesh-node rollout undo reviews"], options: ["namespace", "to", "force"]),
    ],
    options: [
      .value("namespace", short: "n", "NAMESPACE", "the namespace of the service (default: \(OptionDefault.namespace))"),
      .flag("all-namespaces", short: "A", "list the releases of all namespaces"),
      .flag("wait", "show the progress until the release ends"),
      .value("timeout", "TIME", "stop waiting after this time, with exit code 4; the release continues"),
      .value("to", "VERSION", "the new version; other steps than start refuse a release of any other"),
      .flag("force", "take the step although it would leave calls without an endpoint"),
      .value(
        "min-workloads", "COUNT", "the healthy workloads that a promotion needs (default: as many as the old version has)"),
      .value("from", "VERSION", "the version that it replaces, if the service selects several"),
      .value("interval", "TIME", "the minimum time at each weight (default: 1m)"),
      .value("step-weight", "PERCENT", "the first weight, and what each step adds (default: 10)"),
      .value("max-weight", "PERCENT", "the last weight (default: 50)"),
      .value("success-rate", "PERCENT", "the share of requests that must succeed (default: 99)"),
      .value("max-duration", "TIME", "the time within which 99 % of the responses must begin (default: no limit)"),
    ]
  ) { arguments in
    let verb = arguments.operands.first ?? "status"
    let names = Array(arguments.operands.dropFirst())
    guard rollout.subcommand(in: [verb]) != nil, names.count == 1 || (names.isEmpty && verb == "status") else {
      throw UsageError(
        "expected rollout start SERVICE --to VERSION, status [SERVICE], promote SERVICE, abort SERVICE or undo SERVICE")
    }
    // kubectl users may write `rollout status deployment/reviews`.
    if let name = names.first, (try? DNSLabel(name)) == nil {
      throw UsageError("'\(name.prefix(80))' is not the name of a service; write the name alone, and its namespace with -n")
    }
    do {
      let command = try RolloutCommand(arguments)
      guard let name = names.first else { return try command.list() }
      switch verb {
      case "start": return try await command.start(name)
      case "status": return try await command.conclude(command.release(name, of: arguments.value("to")))
      default: return try command.end(name, verb)
      }
    } catch let error where arguments.flag("wait") && !(error is UsageError) {
      let lines = "\(error)".split(separator: "\n").map { Terminal.clean(String($0)) }
      Terminal.errorLine(Terminal.styled("error: ", .red) + lines.joined(separator: "\n"))
      return .noVerdict
    }
  }
}

private struct RolloutCommand {
  /// How long a wait tolerates an absent node, so that a restart or reload does not end it.
  private static let absenceMax: Duration = .seconds(60)

  private let arguments: Arguments
  private let format: OutputFormat
  private let client: AdminClient
  private let namespace: String
  /// How long `--wait` waits; zero for no limit.
  private let timeout: Duration

  init(_ arguments: Arguments) throws {
    self.arguments = arguments
    format = try arguments.format
    timeout = try arguments.duration("timeout") ?? .zero
    namespace = arguments.namespace
    guard (try? DNSLabel(namespace)) != nil else {
      throw UsageError("'\(namespace.prefix(80))' is not the name of a namespace")
    }
    client = try AdminClient(arguments)
  }

  func list() throws -> ExitStatus {
    guard !arguments.flag("wait") else { throw UsageError("specify the service to wait for: rollout status SERVICE --wait") }
    guard arguments.value("to") == nil else { throw UsageError("specify the service: rollout status SERVICE --to VERSION") }
    let releases = try client.call(AdminAPI.releases, query: arguments.flag("all-namespaces") ? "" : "namespace=\(namespace)")
    try show(releases, as: format) { releases in
      var table = Table("SERVICE", "NAMESPACE", "PHASE", "PRIMARY", "CANARY", "WEIGHT", "MESSAGE")
      for one in releases {
        table.row(
          one.service, one.namespace, one.phase, one.primary.name, one.canary?.name ?? "",
          one.canary.map { "\($0.weight) %" } ?? "", one.isReverted == true ? one.reversion : one.message)
      }
      let notes: [String] = releases.flatMap { one in
        (one.notes ?? []).map { Terminal.clean("warning: \(one.namespace)/\(one.service): \($0)") }
      }
      return table.isEmpty ? ["No releases. Begin one with: mesh-node rollout start SERVICE --to VERSION"] : table.lines + notes
    }
    return .done
  }

  func release(_ name: String, of version: String? = nil) throws -> ReleaseInfo {
    guard let release = try client.call(AdminAPI.releases, query: "namespace=\(namespace)&name=\(name)").first else {
      throw AdminFailure(
        code: .notFound,
        message: "\(namespace)/\(name) has no Canary; begin a release with: mesh-node rollout start \(name) --to VERSION")
    }
    if let version, !release.isOf(version: version) {
      throw CommandFailure("the latest release is not of \(version), which --to names: \(release.headline)")
    }
    return release
  }

  func start(_ name: String) async throws -> ExitStatus {
    guard let version = arguments.value("to") else {
      throw UsageError("specify the new version: rollout start \(name) --to v2")
    }
    var request = ReleaseRequest(namespace: namespace, service: name, to: version)
    request.from = arguments.value("from")
    request.force = arguments.flag("force") ? true : nil
    request.minWorkloads = try arguments.number("min-workloads", in: 1...UInt64(CanaryCapacity.range.upperBound))
    request.intervalSeconds = try time("interval", least: .seconds(10), "10s").map { UInt64($0.inSeconds) }
    request.durationMilliseconds = try time("max-duration", least: .milliseconds(1), "1ms").map { UInt64($0.inMilliseconds) }
    request.stepWeight = try arguments.number("step-weight", in: 1...90)
    request.maxWeight = try arguments.number("max-weight", in: 1...90)
    if let text = arguments.value("success-rate") {
      guard let rate = Double(text), (50...99.99).contains(rate) else {
        throw UsageError("--success-rate is a number from 50 to 99.99, not '\(text)'")
      }
      request.successRate = rate
    }
    return try await conclude(releaseAfterWarnings(client.call(AdminAPI.startRelease, request, timeout: .seconds(60))))
  }

  func end(_ name: String, _ verb: String) throws -> ExitStatus {
    var request = ReleaseName(namespace: namespace, name: name)
    request.to = arguments.value("to")
    request.force = arguments.flag("force")
    request.undo = verb == "undo"
    let reply = try client.call(
      verb == "promote" ? AdminAPI.promoteRelease : AdminAPI.abortRelease, request, timeout: .seconds(60))
    try show(releaseAfterWarnings(reply), as: format, table: \.lines)
    return .done
  }

  /// Prints the release. With `--wait`, first follows it to its end, and returns an exit code that tells the outcome.
  func conclude(_ first: ReleaseInfo) async throws -> ExitStatus {
    let last = arguments.flag("wait") ? try await follow(first) : first
    try show(last, as: format, table: \.lines)
    guard arguments.flag("wait") else { return .done }
    if last.isUnderWay { throw CommandFailure("the time of --timeout is over; the release goes on") }
    if last.canary == nil { throw CommandFailure("\(last.service) has had no release") }
    return last.isFailed ? .failed : .done
  }

  /// Polls the release until it ends or `--timeout` is over. Progress goes to standard error, so that `-o json` prints one document.
  private func follow(_ first: ReleaseInfo) async throws -> ReleaseInfo {
    let started = ContinuousClock.now
    var last = first
    var lastAnswerAt = started
    var shown = ""
    if first.isUnderWay { for line in first.noteLines { Terminal.errorLine(line) } }
    while last.isUnderWay, timeout == .zero || started.duration(to: .now) < timeout {
      if last.headline != shown {
        shown = last.headline
        Terminal.errorLine(Terminal.clean(shown))
      }
      try await Task.sleep(for: .seconds(1))
      do {
        last = try release(first.service)
        lastAnswerAt = .now
      } catch {
        if (error as? AdminFailure)?.code == .notFound || lastAnswerAt.duration(to: .now) > Self.absenceMax { throw error }
      }
      guard last.canary?.selector == first.canary?.selector else {
        throw CommandFailure("another release has taken the place of this one: \(last.headline)")
      }
    }
    return last
  }

  private func releaseAfterWarnings(_ reply: ReleaseReply) -> ReleaseInfo {
    for warning in reply.warnings { Terminal.errorLine("warning: \(Terminal.clean(warning))") }
    return reply.release
  }

  private func time(_ name: String, least: Duration, _ leastText: String) throws -> Duration? {
    guard let time = try arguments.duration(name) else { return nil }
    guard time >= least else { throw UsageError("--\(name) is at least \(leastText)") }
    return time
  }

}

extension ReleaseInfo {
  /// `reviews v1 → v2: Progressing at 10 %, 41 of 60 requests`
  var headline: String {
    if isReverted == true { return "\(service) \(primary.name): \(reversion)" }
    let versions = [primary.name, canary?.name].compactMap(\.self).joined(separator: " → ")
    let weight = isUnderWay ? " at \(canary?.weight ?? 0) %" : ""
    return "\(service) \(versions): \(phase)\(weight)\(message.isEmpty ? "" : ", \(message)")"
  }

  fileprivate var reversion: String {
    "the Service selects \(primary.name) again, after the release of \(canary?.name ?? "another version") had failed: \(message)"
  }

  fileprivate var noteLines: [String] { (notes ?? []).map { "warning: \(Terminal.clean($0))" } }

  fileprivate var lines: [String] {
    guard let canary else { return [Terminal.clean(headline)] }
    var table = Table(
      columns: ["VERSION", "WEIGHT", "HEALTHY", "REQUESTS", "FAILED", "3XX", "4XX", "P50", "P99"]
        + (slowMilliseconds == nil ? [] : ["SLOW"]))
    for side in [primary, canary] {
      let cells = [side.name, "\(side.weight) %", "\(side.healthyWorkloads)", "\(side.requests)", "\(side.failures)"]
      let classes = [side.redirects, side.rejections].map { "\($0)" }
      let times = [side.p50Milliseconds, side.p99Milliseconds].map { $0.map { "\(DurationRange(around: $0))" } ?? "-" }
      table.row(cells + classes + times + (slowMilliseconds == nil ? [] : ["\(side.slow)"]))
    }
    let example = failedRequest.map { ["One of those requests: mesh-node explain \(Terminal.clean($0))"] } ?? []
    return [Terminal.clean(headline)] + table.lines + example + noteLines
  }
}
