import AdminProtocol
import Capture
import Glibc
import Networking
import NodeSetup

extension Command {
  static let adopt = Command(
    "adopt", .workloads, scope: .node, operands: "[PROGRAM...]",
    summary: "find the applications on this host and attach them all",
    discussion: """
      Looks at the systemd units, containers and sockets of this host. It prints an attach command for each application, and
      says what would break and why. Nothing changes without --yes, which runs the commands in turn and restarts each service
      once.

      A PROGRAM is a unit, a container or a Compose project. If you list some, only those are adopted. The command needs root and a running node.
      """,
    examples: ["sudo mesh-node adopt", "sudo mesh-node adopt --name postgresql@15-main=db --except cron --yes"],
    options: [
      .flag("yes", "run the attach commands"),
      .value("name", "PROGRAM=NAME", "the name of this program's service and service account; repeatable"),
      .value("except", "PROGRAM", "skip this program; repeatable"),
      .value("namespace", short: "n", "NAMESPACE", "the namespace of the workloads (default: \(OptionDefault.namespace))"),
      .flag("fail-closed", "refuse the applications' connections while no node runs"),
      .value(
        "timeout", "TIME",
        "how long each application may take to become healthy and to serve (default: \(RestartWatch.usualTimeout.asOption))"),
    ]
  ) { arguments in
    var wishes = try AdoptionOptions(arguments)
    let format = try arguments.format
    let timeout = try arguments.duration("timeout") ?? RestartWatch.usualTimeout
    guard geteuid() == 0 else { throw CommandFailure("only root sees the sockets of all programs: sudo mesh-node adopt") }
    guard Systemctl.isRunning else {
      throw CommandFailure("systemd does not run here; start each application with: mesh-node run --capture host -- COMMAND")
    }
    let node = try ClusterFile.load(arguments).chosenNode(arguments)
    let surveyor = HostSurveyor(
      client: try AdminClient(arguments), nodeAddress: IPAddress(node.address) ?? .any,
      namespace: arguments.namespace)
    let survey = try surveyor.survey()
    wishes.namesAccounts = try surveyor.client.accountFacts(of: surveyor.namespace) != AccountFacts()
    var planner = AdoptionPlanner(survey, wishes, lookUp: IPAddress.siteAddresses)
    planner.probe = try PortProbe(client: surveyor.client, nodeAddress: survey.nodeAddress, programs: survey.programs).exposures
    var plan = try planner.plan()
    if format == .table { for line in plan.lines(isRun: arguments.flag("yes")) { Terminal.line(line) } }
    defer { if format != .table { try? show(plan, as: format) { _ in [] } } }
    guard arguments.flag("yes") else { return .done }
    for (index, step) in plan.steps.enumerated() {
      Terminal.errorLine("attaching \(step.program) as \(step.service) …")
      do { try await step.run(surveyor, timeout: timeout) } catch let failure as CommandFailure {
        let reason = failure.message.replacing("/proc/self/exe", with: "mesh-node").split(separator: "\n")
        let advice = "the adoption has stopped; to go on without it: mesh-node adopt --yes --except \(step.program)"
        throw CommandFailure((reason + [advice[...]]).joined(separator: "\n"))
      }
      plan.steps[index].done = true
    }
    if format == .table, !plan.steps.isEmpty {
      Terminal.line("adopted: \(plan.steps.map(\.service).joined(separator: ", "))")
      Terminal.line(
        "before default deny, give operators an identity: mesh-node policy allow \(surveyor.namespace)/operator --everywhere --dry-run"
      )
    }
    return .done
  }
}

extension AdoptionOptions {
  fileprivate init(_ arguments: Arguments) throws(UsageError) {
    self.init()
    only = arguments.operands
    except = arguments.allValues("except")
    for text in arguments.allValues("name") {
      let parts = text.split(separator: "=")
      guard parts.count == 2 else { throw UsageError("--name is PROGRAM=NAME, like postgresql@15-main=db, not '\(text)'") }
      names[String(parts[0])] = String(parts[1])
    }
    options = ["namespace", "config", "node"].flatMap { name in arguments.value(name).map { ["--\(name)", $0] } ?? [] }
    if arguments.flag("fail-closed") { options.append("--fail-closed") }
  }
}

extension AdoptionPlan.Step {
  /// Returns when the workload is healthy and its HTTP ports respond again, so that no two applications are down at once.
  fileprivate func run(_ surveyor: HostSurveyor, timeout: Duration) async throws {
    guard kind == .container || kind == .project else {
      let attacher = try UnitAttacher(arguments[1], Arguments(Array(arguments.dropFirst()), for: .attach))
      let probes = possibleHTTPPorts.map(HTTPProbe.init).filter(\.getsResponse)
      try await attacher.attach()
      // A socket-activated service may not have been started yet.
      if kind == .socket, !attacher.isActive { return }
      return try await attacher.restart(within: timeout, probes: probes)
    }
    try ChildProcess.output(of: ["/proc/self/exe"] + arguments)
    // Nothing was restarted, and the command has waited for every container.
    if kind == .project { return }
    try await RestartWatch(program: program, undo: "--container \(program)", timeout: timeout).wait {
      surveyor.client.lackOfHealth { $0.namespace == surveyor.namespace && $0.serviceAccount == service }
    }
  }

  /// The command line in a form that a shell can run.
  fileprivate var commandLine: String {
    let words = arguments.map { word in
      let isPlain = !word.isEmpty && word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:=@/".contains($0)) }
      return isPlain ? word : "'\(word.replacing("'", with: #"'\''"#))'"
    }
    return (["mesh-node"] + words).joined(separator: " ")
  }
}

extension AdoptionPlan {
  /// Formats the output as a shell script, in which everything but the commands is a comment.
  fileprivate func lines(isRun: Bool) -> [String] {
    func comment(_ text: String, _ style: Terminal.Style = .dim) -> String {
      Terminal.styled("# \(Terminal.clean(text))", style)
    }
    var lines: [String] = []
    for step in steps {
      let ports = step.ports.map { "\($0.number)/\($0.protocol)" }.joined(separator: ", ")
      let result = "becomes \(step.service), \(ports.isEmpty ? "which only makes calls" : "at \(ports)")"
      let title =
        step.kind == .project ? "the Compose project \(step.program) brings \(step.service)" : "\(step.program) \(result)"
      lines.append(comment(title, .bold))
      lines += step.warnings.map { comment("  ! \($0)", .yellow) } + [Terminal.clean(step.commandLine), ""]
    }
    if !skipped.isEmpty {
      lines += [comment("left as they are:", .bold)] + skipped.map { comment("  \($0.program): \($0.reason)") } + [""]
    }
    lines += warnings.map { comment("! \($0)", .yellow) }
    if steps.isEmpty { return lines + [comment("there is nothing to attach")] }
    return lines
      + (isRun ? [] : [comment("nothing has changed; --yes runs these commands, which restart each running service once")])
  }
}
