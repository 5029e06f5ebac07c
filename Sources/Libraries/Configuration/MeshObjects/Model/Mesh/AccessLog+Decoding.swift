import SnapshotModel
import Telemetry

/// Validates the paths of access log files.
enum AccessLogFile {
  /// Reserved names: the node keeps its own files in the same directory as the access log.
  private static let taken: Set<String> = ["node.json", "admin.sock", "pki", "spiffe-bundles", "key-sets", "raft.initialised"]

  /// Why the path cannot be used for an access log; nil if it is valid or empty.
  static func problem(_ path: String) -> String? {
    if path.isEmpty || path == "/dev/stdout" || path == "/dev/stderr" { return nil }
    guard path.hasPrefix("/") else { return "is a relative path" }
    if path.hasPrefix("/dev/") || path.hasPrefix("/proc/") { return "is no file for a log" }
    let parts = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
    guard let name = parts.last, !name.isEmpty, !parts.contains("."), !parts.contains("..") else { return "names no file" }
    let isDatabase = name.hasSuffix(".db") || name.contains(".db-")
    return isDatabase || taken.contains(String(name)) ? "is a file of the node itself" : nil
  }
}

extension AccessLogLabel {
  init(_ node: YAMLNode) {
    self =
      switch node.value {
      case .null: .constant("null")
      case .bool(let value): .constant(value ? "true" : "false")
      case .int(let value): .constant("\(value)")
      case .double(let value): value.isFinite ? .constant("\(value)") : .constant("null")
      case .string(let text): .text(text)
      case .sequence(let nodes): .list(nodes.map { AccessLogLabel($0) })
      case .mapping(let entries): .object(entries.map(AccessLogLabel.Entry.init))
      }
  }
}

extension AccessLogLabel.Entry {
  init(_ entry: YAMLEntry) { self.init(key: entry.key, value: AccessLogLabel(entry.value)) }
}

extension Fields {
  /// Validates an access log path. Nodes write the file into their data directory, under its base name.
  mutating func checkLogFile(_ path: String, _ name: String) {
    if let problem = AccessLogFile.problem(path) {
      report.errorUnlessStored(
        self.path / name, "'\(path.prefix(80))' \(problem)", hint: "write /dev/stdout, or a file such as /var/log/access.log")
    }
  }

  /// Parses the log format in a field, and reports unsupported parts at that field.
  mutating func logFormat(
    _ name: String, _ make: () throws(AccessLogFormatError) -> AccessLogFormat
  ) -> AccessLogFormat? {
    do throws(AccessLogFormatError) {
      let format = try make()
      for problem in format.problems { report.errorUnlessStored(path / name, problem.description, hint: problem.hint) }
      for slip in format.slips { report.warning(path / name, slip) }
      for absent in format.absent {
        report.notEnforced(path / name, "'%\(absent.prefix(80))%' has no value here: it is written as - or null")
      }
      return format
    } catch {
      self.error(name, error.description)
      return nil
    }
  }
}

extension AccessLog {
  /// `accessLogFile` and how its lines look.
  init(_ fields: inout Fields) {
    enum Encoding: String, CaseIterable {
      case text = "TEXT"
      case json = "JSON"
    }
    self.init(file: fields.string("accessLogFile"), format: .text)
    if let file { fields.checkLogFile(file, "accessLogFile") }
    let isJSON = (fields.name("accessLogEncoding") as Encoding?) == .json
    format = isJSON ? .json : .text
    if let text = fields.text("accessLogFormat") {
      let own = fields.logFormat("accessLogFormat") { () throws(AccessLogFormatError) in
        isJSON ? try Self.labels(text) : try AccessLogFormat(text: text)
      }
      format = own ?? format
    }
  }

  /// Falls back to the log files of the default providers if `accessLogFile` is unset.
  mutating func use(_ telemetry: TelemetryDefaults) {
    guard file?.isEmpty ?? true else { return }
    let logs = telemetry.accessLogging.compactMap { name -> Self? in
      guard case .log(let log)? = telemetry.provider(name), case .file(let path) = log.output else { return nil }
      return Self(file: path, format: log.format)
    }
    guard let first = logs.first else { return }
    self = first
    others = Array(logs.dropFirst())
  }

  /// Parses `accessLogFormat` for JSON encoding, where the format is itself a JSON object.
  private static func labels(_ text: String) throws(AccessLogFormatError) -> AccessLogFormat {
    guard case .mapping(let entries)? = YAMLParser.parse(Array(text.utf8)).documents.first?.value else {
      throw AccessLogFormatError(description: "with accessLogEncoding JSON, an object in JSON is expected")
    }
    return try AccessLogFormat(labels: entries.map(AccessLogLabel.Entry.init))
  }
}
