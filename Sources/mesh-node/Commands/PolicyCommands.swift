import Admin
import Primitives

extension Command {
  static let policy = Command(
    "policy", .configure, operands: "suggest|check",
    summary: "make policies from the calls that were seen, or try some on them",
    discussion: """
      Every node counts who calls its workloads, and for what. 'suggest' prints AuthorizationPolicies that admit just that; 'check' says
      which of those calls policies would refuse, before they are applied. Exit code 79 when some would be refused.
      examples:
        mesh-node policy suggest > policies.yaml
        mesh-node policy check -f policies.yaml
      """,
    options: [
      .value("filename", short: "f", "PATH", "check: a file, a folder, or - for standard input; repeatable", values: .files),
      .value("namespace", short: "n", "NAME", "suggest: only for workloads of it; check: of objects that name none"),
      .flag("dry-run", "suggest: policies that are only tried"),
      .value(
        "detail", "LEVEL", "suggest: path, method or caller: how finely calls are told apart (default: path)",
        values: .oneOf(["path", "method", "caller"])),
    ]
  ) { arguments in
    guard arguments.operands.count <= 1 else { throw UsageError("'policy' has no use for '\(arguments.operands[1])'") }
    switch arguments.operands.first {
    case "suggest": return try suggestPolicies(arguments)
    case "check": return try checkPolicies(arguments)
    case let other:
      let said = other.map { "'\($0)' is neither; " } ?? ""
      throw UsageError("\(said)say what to do: suggest or check")
    }
  }

  private static func suggestPolicies(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.value("filename") == nil else {
      throw UsageError("'policy suggest' reads no file; did you mean 'policy check'?")
    }
    var query = ["namespace", "detail"].compactMap { name in arguments.value(name).map { "\(name)=\(queryEscaped($0))" } }
    if arguments.flag("dry-run") { query.append("dryRun=true") }
    let answer = try AdminClient(arguments).call(AdminAPI.suggestPolicies, query: query.joined(separator: "&"))
    try show(answer, as: arguments.format) { answer in
      answer.text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().map { Terminal.clean(String($0)) }
    }
    warn(of: answer.nodes, answer.sharedAccounts ?? [])
    return .done
  }

  private static func checkPolicies(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.value("detail") == nil, !arguments.flag("dry-run") else {
      throw UsageError("--detail and --dry-run are for 'policy suggest'")
    }
    let paths = arguments.allValues("filename")
    guard !paths.isEmpty else { throw UsageError("say which policies: mesh-node policy check -f FILE") }
    let request = PolicyCheckRequest(
      sources: try ConfigSources.read(paths), namespace: arguments.value("namespace") ?? "default")
    let answer = try AdminClient(arguments).call(AdminAPI.checkPolicies, request)
    try show(answer, as: arguments.format, table: lines)
    warn(of: answer.nodes, answer.sharedAccounts ?? [])
    return answer.refused.isEmpty ? .done : .found
  }

  private static func lines(_ answer: PolicyCheckAnswer) -> [String] {
    var lines = ["\(answer.refused.calls) of \(answer.calls) recorded calls would be refused"]
    if !answer.refused.isEmpty { lines += answer.refused.table("WHY") }
    if !answer.open.isEmpty {
      lines += ["\(answer.open.calls) calls are decided by what the record does not hold"] + answer.open.table("WHAT")
    }
    if let earlier = answer.earlier, let note = answer.earlierNote { lines += [note] + earlier.table("WHY") }
    return lines
  }

  private static func warn(of nodes: [RecordingNode], _ shared: [SharedAccount]) {
    for account in shared {
      Terminal.errorLine(Terminal.styled("warning: ", .yellow) + "\(Terminal.clean(account.reason)); \(SharedAccount.hint)")
    }
    for node in nodes {
      guard let problem = node.problem else { continue }
      Terminal.errorLine(
        Terminal.styled("warning: ", .yellow) + "the calls to \(node.name) are missing: \(Terminal.clean(problem))")
    }
  }
}
