import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let get = Command(
    "get", .configure, scope: .cluster, traits: [.fitsEitherCluster], operands: "[KIND[,KIND]|all [NAME ...]] | KIND/NAME ...",
    summary: "show configuration objects",
    discussion: """
      YAML and JSON output include metadata.resourceVersion. If you apply it again after someone else has changed the object,
      it is refused. With --watch, each line begins with ADDED, MODIFIED or DELETED.

      get pods lists the workloads, and get nodes the members.
      """,
    examples: [
      "mesh-node get -A",
      "mesh-node get virtualservices,destinationrules -l team=web",
      "mesh-node get vs reviews -o yaml",
      "mesh-node get vs -A --watch",
    ],
    options: [
      namespaceOption,
      .flag("all-namespaces", short: "A", "objects of all namespaces"),
      .value("selector", short: "l", "LABELS", "only objects with these labels: a=b,c!=d,e in (f,g)"),
      .flag("show-labels", "also show each object's labels"),
      .flag("watch", short: "w", "keep running, and show each object that is added, modified or deleted"),
      .flag("consistent", "include every committed change, by first asking the leader and a majority of the voters"),
    ],
    formats: ObjectQuery.Format.allCases.map(\.rawValue)
  ) { arguments in
    let query = try ObjectQuery(arguments)
    let client = try AdminClient(arguments)
    if arguments.flag("watch") { return try watch(query, client) }
    let objects = try query.objects(client)
    if !objects.isEmpty || query.names.isEmpty { try query.show(objects, asking: client) }
    try query.checkAllThere(objects)
    return .done
  }

  /// Shows events as the node sends them, until it ends.
  private static func watch(_ query: ObjectQuery, _ client: AdminClient) throws -> ExitStatus {
    var shown = ShownObjects(query)
    try client.follow("watch", AdminAPI.watch, query: query.parameters) {
      try shown.catchUp(with: client)
    } handle: { event in
      shown.show(event)
      return true
    }
    return .done
  }

  static let export = Command(
    "export", .configure, scope: .cluster, traits: [.fitsEitherCluster],
    summary: "print all configuration, in a form that can be applied",
    discussion: """
      Prints YAML, or a List with -o json. The values of Secrets are never printed, so the output applies only to a cluster
      that still has them. For another cluster, use --without-secrets and create the Secrets again, or use backup and restore.
      """,
    examples: ["mesh-node cluster export > mesh.yaml", "mesh-node cluster export -n shop --without-secrets"],
    options: namespaceFilterOptions + [.flag("without-secrets", "leave out Secrets")]
  ) { arguments in
    let namespace = arguments.namespaceFilter.map { "&namespace=\(queryEscaped($0))" } ?? ""
    let client = try AdminClient(arguments)
    if try arguments.format == .json {
      let objects = try client.objects("form=json\(namespace)").filter {
        !arguments.flag("without-secrets") || $0.objectKind != .secret
      }
      Terminal.line(jsonList(of: objects.map { harmless(json: $0.json) }))
      return .done
    }
    let text = try client.bytes(AdminAPI.export, query: "secrets=\(!arguments.flag("without-secrets"))\(namespace)")
    Terminal.write(String(decoding: text, as: UTF8.self))
    return .done
  }

  static let history = Command(
    "history", .configure, scope: .cluster, traits: [.fitsEitherCluster], summary: "list recent changes to the configuration",
    discussion: """
      You can roll back to any revision in the columns REVISION and BEFORE. TIME is known while a node that has seen the change
      runs; the audit log keeps it for longer.
      """,
    examples: ["mesh-node history"]
  ) { arguments in
    let revisions = try AdminClient(arguments).call(AdminAPI.history)
    try show(revisions, as: arguments.format) { list in
      guard !list.isEmpty else { return ["No changes yet."] }
      var table = Table("REVISION", "BEFORE", "AUTHOR", "TIME", "CHANGES")
      for item in list {
        let changes = item.changes.map { "\($0.action) \($0.kind.lowercased())/\($0.name)" }
        table.row("\(item.revision)", "\(item.previous)", item.author, item.time ?? "", changes.listed(atMost: 3))
      }
      return table.lines
    }
    // A trial that was not promoted has left no revision.
    let trials = try AdminClient(arguments).call(AdminAPI.trials).filter { $0.revision == nil }
    if try arguments.format == .table, !trials.isEmpty { for line in [""] + trialLines(trials) { Terminal.line(line) } }
    return .done
  }

  static let rollback = Command(
    "rollback", .configure, scope: .cluster, operands: "REVISION",
    summary: "restore the configuration of an earlier revision",
    discussion: "mesh-node history lists the revisions. A rollback is an ordinary change, and can itself be rolled back.",
    examples: ["mesh-node rollback 41 --dry-run", "mesh-node rollback 41 --wait"],
    options: [
      waitOption,
      .flag("dry-run", "show what would change, without changing it"),
      timeoutOption,
    ]
  ) { arguments in
    guard arguments.operands.count == 1, let revision = parseDecimal(arguments.operands[0].utf8) else {
      throw UsageError("specify the revision: mesh-node rollback REVISION; see mesh-node history")
    }
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let request = RollbackRequest(
      revision: revision, dryRun: arguments.flag("dry-run"), wait: arguments.flag("wait"),
      timeoutMilliseconds: Int(timeout.inMilliseconds))
    let report = try AdminClient(arguments).call(AdminAPI.rollback, request, timeout: timeout + .seconds(5))
    return try conclude(report, as: arguments.format, dryRun: request.dryRun, waited: request.wait)
  }
}
