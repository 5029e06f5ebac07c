import AdminProtocol
import Cluster
import FoundationEssentials
import Glibc
import Primitives

extension Command {
  static let diagnose = Command(
    "diagnose", .other, scope: .cluster, traits: [.fitsEitherCluster], operands: "[FILE]",
    summary: "write an archive for a bug report",
    discussion: """
      Collects the state, logs, configuration and metrics of all nodes in a .tar.gz file. It leaves out the values of Secrets,
      keys, tokens and passwords, but contains the names of hosts, services and paths. Its file missing.txt lists what could
      not be collected.
      """,
    examples: ["mesh-node cluster diagnose report.tar.gz"]
  ) { arguments in
    guard arguments.operands.count <= 1 else { throw UsageError("specify at most one file: diagnose FILE") }
    let client = try AdminClient(arguments)
    let members = try client.call(AdminAPI.members)
    let status = try client.call(AdminAPI.status)
    let name = "mesh-\(status.cluster)-\(timeStamp())"
    let path = arguments.operands.first ?? "\(name).tar.gz"
    let folder = try DiagnosisFolder(name)
    defer { folder.remove() }
    try folder.add(from: client, node: nil, parts: ["configuration"])
    for member in members {
      guard ["alive", "suspect"].contains(member.state) else {
        let reason = member.state == "left" ? "it has left" : "it is \(member.state)"
        folder.note("\(member.name): \(reason)")
        continue
      }
      try folder.add(from: client, node: member.name, parts: ["state", "proxy", "log", "metrics"])
    }
    let written = try await folder.pack(to: path)
    try show(written, as: arguments.format) { written in
      ["wrote \(written.file): \(folder.nodes.count) of \(members.count) nodes, \(written.bytes) bytes"]
        + written.missing.map { "missing: \(Terminal.clean($0))" }
    }
    return .done
  }

  private static func timeStamp() -> String {
    let digits = UTCTime.text(seconds: Int64(time(nil))).filter(\.isNumber)
    return "\(digits.prefix(8))-\(digits.dropFirst(8).prefix(4))"
  }
}

/// The files of a report, until they are packed. Only the user who asks can read them.
private final class DiagnosisFolder {
  struct Written: Codable {
    var file: String
    var bytes: Int
    var missing: [String]
  }

  private let directory: TemporaryDirectory
  private var base: String { directory.path }
  private let name: String
  private(set) var missing: [String] = []
  /// The nodes that have contributed to the report.
  private(set) var nodes: Set<String> = []

  init(_ name: String) throws {
    self.name = name
    directory = try TemporaryDirectory(for: "diagnose")
  }

  func remove() { directory.remove() }

  func note(_ problem: String) {
    missing.append(problem)
    Terminal.errorLine(Terminal.clean(problem))
  }

  /// Fetches the report's parts, showing progress and skipping any that are unavailable.
  func add(from client: AdminClient, node: String?, parts: [String]) throws {
    for part in parts {
      Terminal.errorLine("\(node ?? "all nodes"): \(part)")
      let query = "part=\(part)" + (node.map { "&node=\(queryEscaped($0))" } ?? "")
      let answer: DiagnosisAnswer
      do { answer = try client.call(AdminAPI.diagnosis, query: query, timeout: .seconds(30)) } catch {
        note("\(node ?? "all nodes"), \(part): \(error)")
        continue
      }
      try write(answer, to: node.map { "\(name)/\($0)" } ?? name)
      if let node { nodes.insert(node) }
    }
  }

  private func write(_ answer: DiagnosisAnswer, to folder: String) throws {
    do {
      try createDirectories("\(base)/\(folder)")
      for file in answer.files {
        // File names come from the node and are untrusted, so they must not escape the folder.
        let plain = file.name.filter { $0.isASCII && ($0.isLetter || $0.isNumber || ".-".contains($0)) }
        guard plain.contains(where: \.isLetter) else { continue }
        try replaceFile("\(base)/\(folder)/\(plain)", with: Array(file.text.utf8), mode: 0o600)
      }
    } catch { throw CommandFailure("writing the report below \(base): \(error)") }
  }

  func pack(to path: String) async throws -> Written {
    do {
      try createDirectories("\(base)/\(name)")
      let text = missing.isEmpty ? "nothing is missing\n" : missing.joined(separator: "\n") + "\n"
      try replaceFile("\(base)/\(name)/missing.txt", with: Array(text.utf8), mode: 0o600)
      let archive = "\(base)/report.tar.gz"
      let tar = try ChildProcess(["tar", "-czf", archive, "-C", base, name], environment: currentEnvironment())
      var end = tar.poll()
      while end == nil {
        try await Task.sleep(for: .milliseconds(10))
        end = tar.poll()
      }
      guard end == .status(0) else { throw CommandFailure("tar could not pack the report: \(end.map { "\($0)" } ?? "")") }
      let bytes = try readFile(archive, bytesMax: CommandLineLimits.answerBytesMax)
      try replaceFile(path, with: bytes, mode: 0o600)
      return Written(file: path, bytes: bytes.count, missing: missing)
    } catch let error as FileError { throw CommandFailure("writing \(path): \(error)") }
  }
}
