import AdminProtocol
import FoundationEssentials
import MeshObjects
import Primitives

extension Command {
  static let floatingAddress = Command(
    "floating-address", .workloads, scope: .cluster, operands: "SUBCOMMAND",
    summary: "let calls to an address of keepalived or Pacemaker follow its holder",
    discussion: """
      A node reports the addresses of its host that lie in an allowed range. Captured calls to such an address then go by mutual
      TLS to the workload on that host. When the address moves, their connections end, as they would without the mesh.
      """,
    subcommands: [
      Subcommand(
        name: "add", scope: .cluster, operands: "RANGE", summary: "allow an address or a block",
        examples: [
          "mesh-node workload floating-address add 10.0.0.100",
          "mesh-node workload floating-address add 10.0.0.96/28 --worker db1 --worker db2",
        ],
        options: ["worker"]),
      Subcommand(
        name: "remove", scope: .cluster, operands: "RANGE", summary: "take a range back",
        examples: ["mesh-node workload floating-address remove 10.0.0.100"], options: []),
      Subcommand(
        name: "list", scope: .cluster, summary: "show the ranges, and who holds their addresses",
        examples: ["mesh-node workload floating-address list"], options: []),
    ],
    options: [.value("worker", "NODE", "a worker node that may hold it, as all control nodes may; repeatable")]
  ) { arguments in
    let client = try AdminClient(arguments)
    let format = try arguments.format
    let status = try client.call(AdminAPI.status)
    var allowed = try client.floatingAddresses()
    if arguments.operands == ["list"] { return try list(allowed, holders: status.floatingAddresses ?? [:], as: format) }
    guard arguments.operands.count == 2, ["add", "remove"].contains(arguments.operands[0]) else {
      throw UsageError("expected floating-address add RANGE, remove RANGE or list")
    }
    guard let block = AddressBlock(arguments.operands[1]) else {
      throw UsageError("a range is an address or a block, like 10.0.0.100 or 10.0.0.96/28, not '\(arguments.operands[1])'")
    }
    let existingRange = allowed.ranges.first { $0.block == block }
    allowed.ranges.removeAll { $0.block == block }
    if arguments.operands[0] == "add" {
      if let obstacle = FloatingAddresses.obstacle(of: block) { throw UsageError(obstacle) }
      let workers = Set((existingRange?.workerNodes ?? []) + arguments.allValues("worker")).sorted()
      allowed.ranges.append(FloatingAddresses.Range(block, workerNodes: workers))
    } else if existingRange == nil {
      throw CommandFailure("\(block) is not among the ranges; see: mesh-node workload floating-address list")
    }
    let object: [String: JSONValue] = [
      "apiVersion": .string("v1"), "kind": .string("ConfigMap"),
      "data": .object([FloatingAddresses.dataKey: .string(allowed.text)]),
      "metadata": .object(["name": .string(FloatingAddresses.key.name), "namespace": .string(FloatingAddresses.key.namespace)]),
    ]
    var request = ApplyRequest(
      sources: [ConfigSource(name: "", bytes: JSONValue.object(object).text)], dryRun: false, wait: true,
      timeoutMilliseconds: 10_000,
      namespace: FloatingAddresses.key.namespace)
    request.expectedRevision = status.revision
    return try conclude(client.call(AdminAPI.apply, request, timeout: .seconds(20)), as: format, dryRun: false, waited: true)
  }

  private static func list(_ allowed: FloatingAddresses, holders: [String: String], as format: OutputFormat) throws
    -> ExitStatus
  {
    struct Row: Encodable {
      let range: String
      let workerNodes: [String]
      let holders: [String: String]
    }
    let rows = allowed.ranges.map { range in
      Row(
        range: "\(range.block)", workerNodes: range.workerNodes,
        holders: holders.filter { AddressBlock($0.key).map { range.block.contains($0.address) } == true })
    }
    try show(rows, as: format) { rows in
      guard !rows.isEmpty else { return ["no range is allowed; to add one: mesh-node workload floating-address add RANGE"] }
      var table = Table("RANGE", "WORKER NODES", "HELD")
      for row in rows {
        let held = row.holders.sorted { $0.key < $1.key }.map { "\($0.key) by \($0.value)" }
        table.row(row.range, row.workerNodes.joined(separator: ", "), held.joined(separator: ", "))
      }
      return table.lines
    }
    return .done
  }
}

extension AdminClient {
  func floatingAddresses() throws -> FloatingAddresses {
    let key = FloatingAddresses.key
    let stored = try objects("kind=ConfigMap&namespace=\(key.namespace)").first { $0.name == key.name }
    return FloatingAddresses(stored.flatMap { try? MeshObject.decode(canonical: Array($0.json.utf8)) })
  }
}
