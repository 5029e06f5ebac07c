import AdminProtocol
import Primitives

extension Command {
  static let trialOptions: [CommandOption] = [
    .value("trial", "TIME", "serve the change on a few nodes for this time, then promote or discard it"),
    .value("trial-nodes", "NODE,...", "with --trial: use these nodes (default: enough for every pair of caller and service)"),
    .flag("allow-untried", "with --trial: promote the change although some of its callers have made no request"),
  ]

  static let trial = Command(
    "trial", .configure, scope: .cluster,
    summary: "show or abort a change that runs on a few nodes first",
    discussion: """
      mesh-node apply --trial starts a trial. It continues even if that command is interrupted. Without a subcommand, this
      command shows the status.
      """,
    subcommands: [
      Subcommand(
        name: "status", scope: .cluster, summary: "show the current or the last trial",
        discussion: "With --wait, the exit code is 0 if the change is promoted to all nodes, and 1 otherwise.",
        examples: ["mesh-node trial status --wait"], options: ["wait"]),
      Subcommand(
        name: "list", scope: .cluster, summary: "list the last 20 trials and their outcomes",
        examples: ["mesh-node trial list"]),
      Subcommand(
        name: "abort", scope: .cluster, summary: "end the current trial and discard its change",
        examples: ["mesh-node trial abort"]),
    ],
    options: [.flag("wait", "follow the trial until it ends")]
  ) { arguments in
    let client = try AdminClient(arguments)
    let format = try arguments.format
    switch arguments.operands {
    case [], ["status"]:
      guard let last = try client.call(AdminAPI.trials).last else {
        throw CommandFailure("there has been no trial; begin one with: mesh-node apply --trial 2m -f FILE")
      }
      let trial = arguments.flag("wait") ? try await TrialFollower(client: client, format: format).follow(last) : last
      try show(trial, as: format) { [$0.titleLine] + $0.outcomeLines }
      return arguments.flag("wait") && trial.revision == nil ? .failed : .done
    case ["list"]:
      try show(client.call(AdminAPI.trials), as: format) { $0.isEmpty ? ["No trials yet."] : trialLines($0) }
    case ["abort"]:
      try show(client.call(AdminAPI.abortTrial, timeout: .seconds(15)), as: format) { $0.outcomeLines }
    default: throw UsageError("expected trial status [--wait], trial list or trial abort")
    }
    return .done
  }
}

func trialLines(_ trials: [TrialInfo]) -> [String] {
  var table = Table("TRIAL", "OUTCOME", "BEGAN", "AUTHOR", "OBJECTS", "REASON")
  for trial in trials { table.row("\(trial.number)", trial.phase, trial.began, trial.author, trial.objectsText, trial.reason) }
  return table.lines
}

/// Begins a trial and follows it to its end.
struct TrialFollower {
  private static let pause: Duration = .milliseconds(250)
  /// The extra wait after a trial's duration. Trial nodes revert after 30 s, and no verdict comes later.
  private static let timeout: Duration = .seconds(45)

  let client: AdminClient
  let format: OutputFormat

  /// `apply --trial`.
  static func apply(_ change: ApplyRequest, _ arguments: Arguments) async throws -> ExitStatus {
    guard arguments.value("trial") != nil else { throw UsageError("--trial-nodes and --allow-untried need --trial TIME") }
    let duration = try arguments.duration("trial") ?? .zero
    let nodes = arguments.allValues("trial-nodes").flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
    var request = TrialRequest(change: change, seconds: Int(duration.inSeconds.rounded(.up)), nodes: nodes.map(String.init))
    request.allowsUntried = arguments.flag("allow-untried")
    let follower = TrialFollower(client: try AdminClient(arguments), format: try arguments.format)
    // Allow for several timeouts: the node catches up, validates, commits and queries all nodes.
    var report = try follower.client.call(
      AdminAPI.beginTrial, request, timeout: .milliseconds(3 * change.timeoutMilliseconds + 15_000))
    report.change?.recordedCalls?.warn(isDryRun: true)
    if report.change?.recordedCalls?.refused.isEmpty == false {
      Terminal.errorLine(
        "warning: a trial promotes no change that refuses recorded calls; if you intend that, leave out --trial")
    }
    if let pairs = report.uncovered {
      let effect =
        request.allowsUntried == true ? "" : "; without their requests or --allow-untried, the change is not promoted"
      Terminal.errorLine(Terminal.clean("warning: only other nodes than the trial's have had \(pairs)\(effect)"))
    }
    guard let begun = report.trial else {
      try show(report, as: follower.format) { report in
        (report.change.map { reportLines($0, dryRun: change.dryRun, waited: false) } ?? [])
          + [report.nodes.isEmpty ? "nothing to try" : "would be tried on \(report.nodes.joined(separator: ", "))"]
      }
      return .done
    }
    for line in findingLines(report.change?.findings ?? []) { follower.tell(line) }
    follower.tell(begun.titleLine)
    follower.tell("it goes on after Ctrl-C; see: mesh-node trial status, or: mesh-node trial abort")
    var trial = try await follower.follow(begun)
    if change.wait, trial.revision != nil {
      let all = try follower.client.call(AdminAPI.trials, query: "served=\(trial.number)", timeout: .seconds(15))
      trial = all.first { $0.number == trial.number } ?? trial
    }
    report.trial = trial
    try show(report, as: follower.format) { _ in trial.outcomeLines }
    let isServedEverywhere = trial.revision != nil && (trial.lagging ?? []).isEmpty
    return isServedEverywhere ? .done : .failed
  }

  /// Prints progress. With JSON or YAML output it goes to standard error, so that standard output has one value.
  private func tell(_ line: String) { if format == .table { Terminal.line(line) } else { Terminal.errorLine(line) } }

  /// Prints each step of the trial. The node may restart meanwhile.
  func follow(_ begun: TrialInfo) async throws -> TrialInfo {
    let deadline = ContinuousClock.now + .seconds(begun.seconds - begun.judgedSeconds) + Self.timeout
    var trial = begun
    while trial.isRunning {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure(
          "node \(client.node) knows of no verdict on trial \(trial.number). Without one, the trial nodes have gone back to the "
            + "configuration by themselves; see: mesh-node status, mesh-node trial status")
      }
      try await Task.sleep(for: Self.pause)
      guard let latest = (try? client.call(AdminAPI.trials))?.first(where: { $0.number == trial.number }) else { continue }
      if latest.isRunning, latest.judgedSeconds >= trial.judgedSeconds, latest != trial { tell(latest.progressLine) }
      trial = latest
    }
    return trial
  }
}

extension TrialInfo {
  fileprivate var objectsText: String { (objects.first ?? "") + (objectCount > 1 ? " and \(objectCount - 1) more" : "") }

  fileprivate var titleLine: String {
    Terminal.clean("trial \(number): \(objectsText) on \(nodes.joined(separator: ", ")) for \(seconds) s")
  }

  fileprivate var progressLine: String { "  \(judgedSeconds) of \(seconds) s: \(Terminal.clean(reason))" }

  fileprivate var outcomeLines: [String] {
    if isRunning { return [progressLine] }
    let outcome = "\(Terminal.styled(phase, revision == nil ? .red : .green)): \(Terminal.clean(reason))"
    // Only a trial that was promoted has a revision.
    guard let revision else {
      let hint = blamesRequests ? "; for the failed requests: mesh-node explain --latest" : ""
      return [outcome, "the configuration is unchanged\(hint)"]
    }
    let unstored: [UnstoredChange] = unstored ?? []
    let late: [String] = (lagging ?? []).filter { node in !unstored.contains { $0.node == node } }
    let shortfalls: [String] =
      (late.isEmpty ? [] : ["not yet served by \(late.joined(separator: ", "))"]) + unstored.map(\.sentence)
    return [outcome, "revision \(revision)"] + shortfalls.map { Terminal.styled(Terminal.clean($0), .yellow) }
  }
}
