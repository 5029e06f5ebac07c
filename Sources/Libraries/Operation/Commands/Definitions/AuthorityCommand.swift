import AdminProtocol
import Cluster
import FoundationEssentials

extension Command {
  static let authority = Command(
    "ca", .security, scope: .cluster, summary: "show or change the mesh's certificate authority",
    discussion: """
      This authority signs the certificates of nodes and workloads. A change interrupts no request: the old and the new
      authority are both trusted until every certificate is renewed, and then the command returns.
      """,
    examples: ["mesh-node cert ca"],
    subcommands: [
      Subcommand(
        name: "use", scope: .cluster, operands: "FOLDER", summary: "switch to your own certificate authority",
        discussion:
          "FOLDER has the files that Istio reads: \(OperatorCA.File.allCases.map(\.rawValue).joined(separator: ", ")).",
        examples: ["mesh-node cert ca use ./cacerts"]),
      Subcommand(
        name: "built-in", scope: .cluster, summary: "switch back to the nodes' built-in authorities",
        examples: ["mesh-node cert ca built-in"]),
    ]
  ) { arguments in
    let client = try AdminClient(arguments)
    let request: AuthorityRequest
    switch arguments.operands {
    case []:
      try show(client.call(AdminAPI.authority), as: arguments.format, table: authorityLines)
      return .done
    case ["built-in"]: request = AuthorityRequest(files: nil)
    case let words where words.count == 2 && words[0] == "use":
      request = AuthorityRequest(files: try authorityFiles(in: words[1]))
    default: throw UsageError("expected ca, ca use FOLDER or ca built-in")
    }
    return try report(client.call(AdminAPI.useAuthority, request, timeout: .seconds(90)), arguments)
  }

  private static func authorityFiles(in folder: String) throws -> [String: Data] {
    var files: [String: Data] = [:]
    for file in OperatorCA.File.allCases {
      let path = "\(folder)/\(file.rawValue)"
      guard fileExists(path) else { continue }
      do { files[file.rawValue] = Data(try readFile(path, bytesMax: CommandLineLimits.authorityFileBytesMax)) } catch {
        throw CommandFailure("\(path): \(error)")
      }
    }
    guard !files.isEmpty else {
      throw CommandFailure("\(folder) has none of \(OperatorCA.File.allCases.map(\.rawValue).joined(separator: ", "))")
    }
    return files
  }
}

func authorityLines(_ info: AuthorityInfo) -> [String] {
  var lines = [
    info.source == "built-in"
      ? "The nodes' own authorities sign; each renews itself." : "\(info.subject) signs until \(info.notAfter ?? "-")."
  ]
  if !info.roots.isEmpty { lines.append("Root: \(info.roots.joined(separator: "; "))") }
  if !info.changing.isEmpty { lines.append("Still with other certificates: \(info.changing.joined(separator: ", "))") }
  return lines.map(Terminal.clean)
}
