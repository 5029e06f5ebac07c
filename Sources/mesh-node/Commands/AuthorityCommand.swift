import Admin
import Cluster
import FoundationEssentials

extension Command {
  static let authority = Command(
    "ca", .operate, operands: "[use FOLDER | built-in]",
    summary: "show or change the authority that signs the certificates of nodes and workloads",
    discussion: """
      use FOLDER takes an authority of your own, in the files that Istio reads: \
      \(OperatorAuthority.File.allCases.map(\.rawValue).joined(separator: ", ")).
      built-in has the nodes' own authorities sign again.
      No request fails meanwhile: old and new are trusted until every certificate is renewed, and then the command returns.
      """
  ) { arguments in
    let client = try AdminClient(arguments)
    switch arguments.operands {
    case []:
      try show(client.call(AdminAPI.authority), as: arguments.format, table: authorityLines)
      return .done
    case ["built-in"]: return try change(AuthorityRequest(files: nil), client)
    case let words where words.count == 2 && words[0] == "use":
      return try change(AuthorityRequest(files: authorityFiles(in: words[1])), client)
    default: throw UsageError("say which authority: ca use FOLDER, or: ca built-in")
    }
  }

  private static func change(_ request: AuthorityRequest, _ client: AdminClient) throws -> ExitStatus {
    let answer = try client.call(AdminAPI.useAuthority, request, timeout: .seconds(90))
    Terminal.line(answer["message"] ?? "done")
    return .done
  }

  private static func authorityFiles(in folder: String) throws -> [String: Data] {
    var files: [String: Data] = [:]
    for file in OperatorAuthority.File.allCases {
      let path = "\(folder)/\(file.rawValue)"
      guard fileExists(path) else { continue }
      do { files[file.rawValue] = Data(try readFile(path, bytesMax: CommandLineLimits.authorityFileBytesMax)) } catch {
        throw CommandFailure("\(path): \(error)")
      }
    }
    guard !files.isEmpty else {
      throw CommandFailure("\(folder) has none of \(OperatorAuthority.File.allCases.map(\.rawValue).joined(separator: ", "))")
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
  if !info.tooOld.isEmpty {
    lines.append(
      "Not in force: \(info.tooOld.joined(separator: ", ")) runs a version that knows the nodes' own authorities only")
  }
  return lines.map(Terminal.clean)
}
