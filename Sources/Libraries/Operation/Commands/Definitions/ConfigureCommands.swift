import AdminProtocol
import Cluster
import Glibc
import MeshObjects
import NodeSetup
import Primitives

extension Command {
  static let namespaceOption = CommandOption.value(
    "namespace", short: "n", "NAMESPACE", "the namespace (default: \(OptionDefault.namespace))")
  static let waitOption: CommandOption = .flag(
    "wait", "wait until every live node serves the change, and list those that do not")
  static let recursiveOption = CommandOption.flag("recursive", short: "R", "also read subfolders")
  static let timeoutOption = CommandOption.value(
    "timeout", "TIME", "give up after this time (default: \(OptionDefault.changeTimeout.asOption))")

  static let apply = Command(
    "apply", .configure, scope: .cluster, mainOptions: "-f FILE|FOLDER|- ...",
    summary: "create or update configuration from YAML files",
    discussion: """
      All documents of all files form one change, which is accepted or refused as a whole.

      If the change affects an authorization or authentication policy, standard error lists the recorded calls that it
      refuses. Use --dry-run to see them first.
      """,
    examples: [
      "mesh-node apply -f routes.yaml --wait",
      "mesh-node apply -f config/ --dry-run",
      "mesh-node apply -f policies.yaml --trial 2m",
      "cat routes.yaml | mesh-node apply -f -",
    ],
    options: [
      .value(
        "filename", short: "f", "PATH",
        "a file, a folder of *.yaml, *.yml and *.json files, or - for standard input; repeatable", values: .files),
      recursiveOption,
      waitOption,
      .flag("dry-run", "validate and show what would change, without changing it"),
      .flag("strict", "treat warnings as errors"),
      timeoutOption, namespaceOption,
    ] + trialOptions
  ) { arguments in
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let request = ApplyRequest(
      sources: try ConfigSources.read(arguments.allValues("filename"), isRecursive: arguments.flag("recursive")),
      dryRun: arguments.flag("dry-run"),
      strict: arguments.flag("strict"), wait: arguments.flag("wait"), timeoutMilliseconds: Int(timeout.inMilliseconds),
      namespace: arguments.namespace, namespaceIsFixed: arguments.value("namespace") != nil)
    if trialOptions.contains(where: { arguments.value($0.name) != nil || arguments.flag($0.name) }) {
      return try await TrialFollower.apply(request, arguments)
    }
    let report = try AdminClient(arguments).call(AdminAPI.apply, request, timeout: timeout + .seconds(5))
    return try conclude(report, as: arguments.format, dryRun: request.dryRun, waited: request.wait)
  }

  static let delete = Command(
    "delete", .configure, scope: .cluster,
    operands: "KIND[,KIND] NAME ... | KIND/NAME ... | KIND[,KIND] -l LABELS | KIND[,KIND] --all | -f FILE",
    summary: "delete configuration objects",
    examples: ["mesh-node delete virtualservice reviews --wait", "mesh-node delete vs -l team=web"],
    options: [
      .value("selector", short: "l", "LABELS", "delete objects of a kind with these labels: a=b,c!=d,e in (f,g)"),
      .value("filename", short: "f", "PATH", "delete the objects in these files; repeatable", values: .files),
      recursiveOption,
      .flag("all", "delete every object of a kind in the namespace"),
      .flag("dry-run", "show what would be deleted and what depends on it, without deleting it"),
      .flag("ignore-not-found", "do not fail if an object does not exist"),
      waitOption,
      timeoutOption, namespaceOption,
    ]
  ) { arguments in
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let files = arguments.allValues("filename")
    let names =
      arguments.value("selector") != nil || arguments.flag("all")
      ? try selectedNames(arguments) : try objectNames(arguments.operands, allowNone: !files.isEmpty)
    let request = DeleteRequest(
      objects: names,
      sources: files.isEmpty ? [] : try ConfigSources.read(files, isRecursive: arguments.flag("recursive")),
      namespace: arguments.namespace, namespaceIsFixed: arguments.value("namespace") != nil,
      dryRun: arguments.flag("dry-run"),
      ignoreNotFound: arguments.flag("ignore-not-found"), wait: arguments.flag("wait"),
      timeoutMilliseconds: Int(timeout.inMilliseconds))
    if request.objects.isEmpty && request.sources.isEmpty {
      try showNoChange(at: AdminClient(arguments), as: arguments.format, table: [])
      return .done
    }
    let report = try AdminClient(arguments).call(AdminAPI.delete, request, timeout: timeout + .seconds(5))
    return try conclude(report, as: arguments.format, dryRun: request.dryRun, waited: request.wait)
  }

  /// Objects of some kinds in the namespace that have the labels of `-l`.
  private static func selectedNames(_ arguments: Arguments) throws -> [String] {
    guard arguments.operands.count == 1 else { throw UsageError("specify one kind: mesh-node delete KIND -l LABELS") }
    try Hints.check(kinds: arguments.operands[0])
    let selector = try arguments.value("selector").map { text throws(UsageError) in try LabelQuery(text) }
    let namespace = queryEscaped(arguments.namespace)
    let query = "kind=\(queryEscaped(arguments.operands[0]))&namespace=\(namespace)&form=row"
    let objects = try AdminClient(arguments).objects(query).filter { selector?.matches($0.labels) ?? true }
    if objects.isEmpty && !arguments.flag("ignore-not-found") {
      throw CommandFailure("there is no \(arguments.operands[0])" + (selector == nil ? "" : " with these labels"))
    }
    return objects.map(\.resourceName)
  }

  /// `KIND NAME`, `KIND/NAME ...` → `KIND/NAME` each.
  private static func objectNames(_ operands: [String], allowNone: Bool) throws -> [String] {
    if operands.isEmpty && !allowNone { throw UsageError("specify what to delete: KIND NAME, or -f FILE") }
    for word in operands.prefix(1) { try Hints.check(kinds: String(word.prefix { $0 != "/" })) }
    if operands.allSatisfy({ $0.contains("/") }) { return operands }
    guard operands.count >= 2 else { throw UsageError("specify what to delete: KIND NAME, or KIND/NAME") }
    let kinds = operands[0].split(separator: ",")
    return kinds.flatMap { kind in operands.dropFirst().map { "\(kind)/\($0)" } }
  }
}

/// Reads what `-f` names.
enum ConfigSources {
  static func read(_ paths: [String], isRecursive: Bool = false) throws -> [ConfigSource] {
    guard !paths.isEmpty else { throw UsageError("specify what to apply: -f FILE, -f FOLDER or -f -") }
    var sources: [ConfigSource] = []
    for path in paths.flatMap(splitAtCommas) {
      if ["http://", "https://"].contains(where: path.lowercased().hasPrefix) {
        throw UsageError(
          "-f takes files: nothing is fetched, so that you see what is applied; save it first: curl -fsSLO '\(path)'")
      }
      if path == "-" {
        sources.append(try source("standard input", reading: "/dev/stdin"))
        continue
      }
      for file in try folder(path, isRecursive) { sources.append(try source(file, reading: file)) }
    }
    guard sources.count <= FileLimits.configurationFilesMax else {
      throw CommandFailure("\(sources.count) files; at most \(FileLimits.configurationFilesMax) in one change")
    }
    return sources
  }

  /// kubectl takes several files with commas between them.
  private static func splitAtCommas(_ path: String) -> [String] {
    let parts = path.split(separator: ",").map(String.init)
    return parts.count > 1 && !fileExists(path) && parts.allSatisfy(fileExists) ? parts : [path]
  }

  static func folder(_ path: String, _ isRecursive: Bool) throws -> [String] {
    do { return try SeedConfiguration.files(at: path, isRecursive: isRecursive) } catch {
      let withSlashes = String(path.map { $0 == "\\" ? "/" : $0 })
      let isWindowsPath = withSlashes != path && fileExists(withSlashes)
      throw CommandFailure("\(error)" + (isWindowsPath ? "; did you mean \(withSlashes)?" : ""))
    }
  }

  static func source(_ name: String, reading path: String) throws -> ConfigSource {
    let bytes: [UInt8]
    do { bytes = try readFile(path, bytesMax: FileLimits.configurationBytesMax) } catch {
      throw CommandFailure("\(name): \(error)")
    }
    do { return ConfigSource(name: name, bytes: try SavedText.utf8(bytes)) } catch {
      throw CommandFailure("\(name):\(error)")
    }
  }
}

/// Prints the result of a command that changed nothing. JSON and YAML output have the fields of an `ApplyReport`.
func showNoChange(at client: AdminClient, as format: OutputFormat, table: [String]) throws {
  struct Report: Encodable {
    let revision: UInt64
    let changes: [String] = []
    let findings: [String] = []
    let serving: [String] = []
    let lagging: [String] = []
    let elapsedMilliseconds: Double = 0
  }
  try show(Report(revision: client.call(AdminAPI.status).revision), as: format) { _ in table }
}

/// Prints the result of a change. If the command waited, it fails unless all nodes serve the change.
func conclude(_ report: ApplyReport, as format: OutputFormat, dryRun: Bool, waited: Bool) throws -> ExitStatus {
  report.recordedCalls?.warn(isDryRun: dryRun)
  try show(report, as: format) { reportLines($0, dryRun: dryRun, waited: waited) }
  return waited && !report.lagging.isEmpty ? .failed : .done
}

func reportLines(_ report: ApplyReport, dryRun: Bool, waited: Bool) -> [String] {
  var lines: [String] = []
  for change in report.changes {
    let subject =
      "\(change.kind.lowercased())/\(change.name)"
      + (["default", ""].contains(change.namespace) ? "" : " in \(change.namespace)")
    let colour: Terminal.Style =
      switch change.knownAction {
      case .created: .green
      case .configured: .cyan
      case .deleted: .red
      default: .dim
      }
    let line = "\(Terminal.clean(subject)) \(Terminal.styled(change.action + (dryRun ? " (dry run)" : ""), colour))"
    if change.knownAction == .skipped {
      lines.append(line + ": " + Terminal.clean(change.detail ?? ""))
      continue
    }
    lines.append(line)
    if let detail = change.detail { lines += detail.split(separator: "\n").map { "    " + Terminal.clean(String($0)) } }
  }
  // Skipped objects were reported above.
  lines += findingLines(report.findings.filter { !$0.isOfSkipped })
  if report.changes.isEmpty { lines.append("nothing to do") }
  if dryRun { return lines }
  lines.append("revision \(report.revision)")
  if waited {
    let milliseconds = oneDecimal(report.elapsedMilliseconds)
    // Show only a count for many nodes, so that the lagging ones stand out. `-o json` lists them all.
    let names: String = report.serving.count > 32 ? "\(report.serving.count) nodes" : report.serving.joined(separator: ", ")
    let serving = report.serving.isEmpty ? "no node" : names
    lines.append("served by \(serving) after \(milliseconds) ms")
    lines += report.shortfalls.map { Terminal.styled(Terminal.clean($0), .yellow) }
  }
  return lines
}

/// Formats the findings, ordered by their position in the files.
func findingLines(_ findings: [FindingInfo], isStyled: Bool = true) -> [String] {
  // The files keep the order in which the findings first mention them.
  let fileRanks = Dictionary(findings.enumerated().map { ($1.file, $0) }) { first, _ in first }
  let sorted = findings.enumerated().sorted { a, b in
    let left = a.element
    let right = b.element
    return (fileRanks[left.file] ?? 0, left.line, left.column, a.offset) < (
      fileRanks[right.file] ?? 0, right.line, right.column, b.offset
    )
  }
  return sorted.map { _, finding in
    let place =
      if finding.line > 0 {
        "\(finding.file):\(finding.line):\(finding.column): "
      } else if finding.file.isEmpty {
        ""
      } else {
        "\(finding.file): "
      }
    let field = finding.field.isEmpty ? "" : "\(finding.field): "
    let hint = finding.hint.map { " (\($0))" } ?? ""
    let head = "\(isStyled ? Terminal.state(finding.level) : finding.level) [\(finding.code)]"
    return "\(Terminal.clean(place))\(head): \(Terminal.clean(field + finding.message + hint))"
  }
}

/// Percent-encodes everything but unreserved bytes.
func queryEscaped(_ text: String) -> String { PercentEscape.encoded(text) }
