import AdminProtocol
import Glibc
import MeshObjects
import Networking
import Primitives

extension Command {
  static let analyze = Command(
    "analyze", .configure, scope: .cluster, traits: [.fitsEitherCluster], operands: "[FILE|FOLDER ...]",
    summary: "find mistakes in files or in the live configuration",
    discussion: """
      Reports findings with Istio's codes and levels. With files, it analyzes only those; with --live as well, it analyzes the
      live configuration as it would be after applying them. Without files, it analyzes the live configuration.

      The exit code is 79 if a finding reaches --failure-threshold. The annotation galley.istio.io/analyze-suppress suppresses
      findings for one object.
      """,
    examples: [
      "mesh-node analyze",
      "mesh-node analyze -f config/",
      "mesh-node analyze -f routes.yaml --live -o json",
      "mesh-node analyze --summary ~/platform",
    ],
    options: [
      .value("filename", short: "f", "PATH", "a file, a folder, or - for standard input; repeatable", values: .files),
      recursiveOption,
      .flag("summary", "for a migration: report which objects would be enforced, ignored or refused, and why"),
      .value(
        "adopt", "CLASS",
        "with --summary: treat another controller's GatewayClass or IngressClass as the mesh's own; repeatable"),
      .value("namespace", short: "n", "NAMESPACE", "only this namespace, which is also the default for objects in files"),
      .flag("all-namespaces", short: "A", "all namespaces, which is the default"),
      .flag("live", "analyze the files together with the live configuration"),
      .value(
        "failure-threshold", "LEVEL",
        "the lowest level that gives exit code 79: info, warning or error (default: \(OptionDefault.failureThreshold.rawValue))",
        values: .oneOf(["info", "warning", "error"])),
      .value(
        "output-threshold", "LEVEL", "the lowest level that is shown (default: \(OptionDefault.outputThreshold.rawValue))",
        values: .oneOf(["info", "warning", "error"])),
      .value("suppress", short: "S", "CODE=RESOURCE", "suppress a code for objects such as 'VirtualService ns.*'; repeatable"),
      .value("analyzer", "NAME", "run only this analyzer; repeatable"),
      .flag("list", "list the analyzers"),
      .flag("kubernetes", "also look at injection, webhooks and Deployments"),
    ]
  ) { arguments in
    if arguments.flag("list") {
      var table = Table("ANALYZER", "LOOKS FOR")
      for analyzer in Analyzer.all { table.row(analyzer.name, analyzer.summary) }
      try show(Analyzer.all.map { ["name": $0.name, "summary": $0.summary] }, as: arguments.format) { _ in table.lines }
      return .done
    }
    let threshold = try level(arguments, "failure-threshold", OptionDefault.failureThreshold)
    if arguments.flag("summary") { return try MigrationAnalysis(arguments: arguments).run(failingFrom: threshold) }
    let analysis = try Analysis(arguments)
    let findings = analysis.findings
    try show(findings.map(AnalysisLine.init), as: arguments.format) { lines in
      lines.isEmpty ? ["✔ No validation issues found when analyzing \(analysis.subject)."] : lines.map(\.text)
    }
    return findings.contains { $0.severity >= threshold } ? .found : .done
  }

  fileprivate static func level(
    _ arguments: Arguments, _ option: String, _ fallback: Finding.Severity
  ) throws(UsageError) -> Finding.Severity {
    guard let text = arguments.value(option)?.lowercased() else { return fallback }
    guard let level = Finding.Severity(rawValue: text) else {
      throw UsageError("--\(option) is info, warning or error, not '\(text)'")
    }
    return level
  }
}

/// One finding as `analyze` prints it.
private struct AnalysisLine: Encodable {
  let level: String
  let code: String
  let object: String
  let file: String
  let line: Int
  let path: String
  let message: String

  init(_ finding: Finding) {
    level = finding.severity.rawValue
    code = finding.code
    object = finding.object
    file = finding.source
    line = finding.line
    path = finding.path.description
    message = finding.reason + (finding.hint.map { "; \($0)" } ?? "")
  }

  /// `Warning [IST0132] (VirtualService default/reviews routes.yaml:7) text`
  var text: String {
    let place = if file.isEmpty { "" } else if line > 0 { " \(file):\(line)" } else { " \(file)" }
    let subject = object + place
    let head = Terminal.state(level, shownAs: level.prefix(1).uppercased() + level.dropFirst())
    return "\(head) [\(code)]" + (subject.isEmpty ? "" : " (\(Terminal.clean(subject)))") + " \(Terminal.clean(message))"
  }
}

extension Finding {
  /// Whether the finding concerns an object in this namespace, an object without a namespace, or no object.
  fileprivate func isAbout(_ namespace: String) -> Bool {
    // `object` has the form `Kind namespace/name` or `Kind name`.
    guard let name = object.split(separator: " ").last, name.contains("/") else { return true }
    return name.prefix { $0 != "/" } == namespace
  }
}

/// Analyzes the files or the live configuration, and keeps the findings that the options select, the most severe first.
private struct Analysis {
  let findings: [Finding]
  /// What was analyzed, in words.
  let subject: String

  init(_ arguments: Arguments) throws {
    let paths = arguments.allValues("filename") + arguments.operands
    let isLive = arguments.flag("live") || paths.isEmpty
    let files = paths.isEmpty ? [] : try ConfigSources.read(paths, isRecursive: arguments.flag("recursive"))
    let live = isLive ? try AdminClient(arguments).call(AdminAPI.live, query: "hosts=all") : nil
    Command.warn(ofMissing: live?.missing ?? [])
    let analysis = ConfigurationAnalysis(
      live: live, stored: [ConfigSource(name: "live", text: live?.objects ?? "")], files: files,
      in: arguments.namespace, now: Int64(time(nil)))
    let ports = (live?.reachablePorts ?? []).map { port in
      Finding(
        severity: .error, code: Finding.Code.reachablePort, object: "Pod \(port.namespace)/\(port.workload)",
        reason: port.reason + (port.node.map { " (node \($0))" } ?? ""), hint: ReachablePort.hint)
    }
    subject = (paths + (isLive ? ["the live configuration"] : [])).joined(separator: ", ")

    let wanted = Set(arguments.allValues("analyzer"))
    if let unknown = wanted.first(where: { name in !Analyzer.all.contains { $0.name == name } }) {
      throw UsageError("there is no analyzer '\(unknown)'; --list shows them")
    }
    let found = analysis.findings(
      of: wanted, withKubernetes: arguments.flag("kubernetes"), besides: ports + (live?.sharedAccounts ?? []).map(\.finding))
    let least = try Command.level(arguments, "output-threshold", OptionDefault.outputThreshold)
    let suppressed = try arguments.allValues("suppress").map(Suppression.init)
    findings = found.filter { finding in
      finding.severity >= least && !suppressed.contains { $0.covers(finding) }
        && (arguments.namespaceFilter.map { finding.isAbout($0) } ?? true)
    }.sorted { a, b in
      a.severity != b.severity ? a.severity > b.severity : (a.source, a.line, a.object) < (b.source, b.line, b.object)
    }
  }

}

/// `-S CODE=Kind namespace/name`, with `*` at the end for more than one object.
private struct Suppression {
  private let code: String
  private let object: String

  init(_ text: String) throws(UsageError) {
    let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
    guard parts.count == 2 else { throw UsageError("--suppress is CODE=RESOURCE, not '\(text)'") }
    code = parts[0]
    object = parts[1]
  }

  func covers(_ finding: Finding) -> Bool {
    guard finding.code == code else { return false }
    return object.hasSuffix("*") ? finding.object.hasPrefix(object.dropLast()) : finding.object == object
  }
}
