import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let describe = Command(
    "describe", .inspect, scope: .cluster, operands: "service SERVICE | workload WORKLOAD | node [NODE] | KIND [NAME]",
    summary: "summarize a service, a workload, a node or an object",
    discussion: """
      For a service or a workload, shows its endpoints and the configuration that applies to it. For an AuthorizationPolicy,
      shows what it does. For a node, shows its state and its workloads. Other objects are printed as YAML.
      """,
    examples: [
      "mesh-node describe service reviews", "mesh-node describe workload reviews-v2", "mesh-node describe vs reviews",
    ],
    options: [namespaceOption]
  ) { arguments in try await DescribeCommand(arguments: arguments).run() }
}

private struct DescribeCommand {
  private struct Nodes: Encodable {
    let members: [MemberInfo]
    let workloads: [WorkloadInfo]
  }

  let arguments: Arguments

  func run() async throws -> ExitStatus {
    let operands = arguments.operands
    let words = operands.count == 1 ? operands[0].split(separator: "/", maxSplits: 1).map(String.init) : operands
    guard let word = words.first, words.count <= 2 else { throw UsageError("specify one thing to describe: KIND NAME") }
    // The word is a kind of object, or an alias of a command that lists things, such as `pod` or `node`. A name may follow.
    switch (ObjectKind(named: word), Alias.command(listing: word)?.name, words.dropFirst().first) {
    case (.service, _, let name?): try summarize("service", name)
    case (.authorizationPolicy, _, let name?): try summarize("authorizationpolicy", name)
    case (_, Command.workloads.name, let name?): try summarize("workload", name)
    case (_, Command.workloads.name, nil): return try await Command.workloads.run(arguments)
    case (_, Command.members.name, let name): try showNodes(named: name)
    default:
      var query = try Arguments(words, for: .get)
      query.values = arguments.values
      if try arguments.format == .table { query.values["output"] = ["yaml"] }
      return try await Command.get.run(query)
    }
    return .done
  }

  private func summarize(_ kind: String, _ name: String) throws {
    let namespace = arguments.namespace
    let query = zip(["kind", "name", "namespace"], [kind, name, namespace]).map { "\($0)=\(queryEscaped($1))" }
    let answer = try AdminClient(arguments).call(AdminAPI.describe, query: query.joined(separator: "&"))
    try show(answer, as: arguments.format) { description in
      description.sections.flatMap { section in
        [Terminal.styled(Terminal.clean(section.title), .bold)] + section.lines.map { "  " + Terminal.clean($0) }
      }
    }
  }

  private func showNodes(named name: String?) throws {
    let client = try AdminClient(arguments)
    let members = try client.call(AdminAPI.members, query: "unseen=true").filter { name == nil || $0.name == name }
    if let name, members.isEmpty { throw CommandFailure("the cluster has no node '\(name)'; see: mesh-node members") }
    let workloads = try client.call(AdminAPI.workloads, query: "reasons=true").filter { name == nil || $0.node == name }
    try show(Nodes(members: members, workloads: workloads), as: arguments.format) {
      memberLines($0.members, isWide: true) + [""] + workloadLines($0.workloads)
    }
  }
}
