import AdminProtocol
import Primitives

extension Command {
  static let policy = Command(
    "policy", .security, scope: .cluster, operands: "SUBCOMMAND",
    summary: "allow callers, or suggest, test and lift policies",
    discussion: "Every node records who calls its workloads, with which method and path.",
    subcommands: [
      Subcommand(
        name: "suggest", scope: .cluster, summary: "print AuthorizationPolicies that allow only the recorded calls",
        examples: ["mesh-node policy suggest > policies.yaml"], options: ["namespace", "all-namespaces", "dry-run", "detail"]),
      Subcommand(
        name: "check", scope: .cluster, operands: "-f FILE", summary: "list the recorded calls that some policies would refuse",
        discussion: "Nothing is applied. The exit code is 79 if a call would be refused.",
        examples: ["mesh-node policy check -f policies.yaml"], options: ["filename", "namespace"]),
      Subcommand(
        name: "lift", scope: .cluster, summary: "delete all AuthorizationPolicies and PeerAuthentications in one revision",
        discussion:
          """
          Every workload admits every caller afterwards. Policies that select only gateways stay. If a policy protects both
          workloads and a gateway, the command refuses. mesh-node rollback undoes it.
          """,
        examples: ["mesh-node policy lift --dry-run"], options: ["namespace", "all-namespaces", "dry-run", "force"]),
    ],
    options: [
      .value("filename", short: "f", "PATH", "a file, a folder, or - for standard input; repeatable", values: .files),
      .value(
        "namespace", short: "n", "NAMESPACE",
        "suggest and lift: only this namespace; check: the default for objects that specify none"),
      .flag("force", "lift: also delete the policies that protect both workloads and a gateway"),
      .flag("all-namespaces", short: "A", "suggest and lift: all namespaces, which is the default"),
      .flag("dry-run", "suggest: mark the policies with istio.io/dry-run, so that they refuse nothing; lift: change nothing"),
      .value(
        "detail", "LEVEL", "how specific the rules are: path, method or caller (default: path)",
        values: .oneOf(["path", "method", "caller"])),
    ]
  ) { arguments in
    guard arguments.operands.count <= 1 else { throw UsageError("'policy' takes no argument '\(arguments.operands[1])'") }
    switch arguments.operands.first {
    case "suggest": return try suggestPolicies(arguments)
    case "check": return try checkPolicies(arguments)
    case "lift": return try PolicyLift(arguments: arguments).run()
    case let other:
      let said = other.map { "'\($0)' is no subcommand; " } ?? ""
      throw UsageError("\(said)expected policy allow, policy suggest, policy check or policy lift")
    }
  }

  private static func suggestPolicies(_ arguments: Arguments) throws -> ExitStatus {
    let parameters = [("namespace", arguments.namespaceFilter), ("detail", arguments.value("detail"))]
    var query = parameters.compactMap { name, value in value.map { "\(name)=\(queryEscaped($0))" } }
    if arguments.flag("dry-run") { query.append("dryRun=true") }
    let answer = try AdminClient(arguments).call(AdminAPI.suggestPolicies, query: query.joined(separator: "&"))
    try show(answer, as: arguments.format) { answer in
      answer.text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().map { Terminal.clean(String($0)) }
    }
    warn(of: answer.nodes, answer.sharedAccounts)
    return .done
  }

  private static func checkPolicies(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.value("detail") == nil, !arguments.flag("dry-run") else {
      throw UsageError("--detail and --dry-run are for 'policy suggest'")
    }
    let paths = arguments.allValues("filename")
    guard !paths.isEmpty else { throw UsageError("specify the policies: mesh-node policy check -f FILE") }
    let request = PolicyCheckRequest(
      sources: try ConfigSources.read(paths), namespace: arguments.namespace)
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
      Terminal.warn("\(Terminal.clean(account.reason)); \(SharedAccount.hint)")
    }
    for node in nodes {
      guard let problem = node.problem else { continue }
      Terminal.warn("the calls to \(node.name) are missing: \(Terminal.clean(problem))")
    }
  }
}
