import AdminProtocol
import MeshObjects
import Primitives

/// `expose --list` and `expose --remove`.
struct ExposedHostsCommand {
  let arguments: Arguments

  func list() throws -> ExitStatus {
    guard arguments.operands.isEmpty || arguments.operands == ["list"] else {
      throw UsageError("--list takes no service or host name")
    }
    try refuseOptions(beside: "list", but: ["namespace"])
    let client = try AdminClient(arguments)
    let reports = try client.call(AdminAPI.orderedCertificates)
    let hosts = try ExposureState(asking: client).hosts.filter {
      arguments.namespaceFilter == nil || $0.namespace == arguments.namespaceFilter
    }
    try show(hosts, as: try arguments.format) { hosts in
      var table = Table("HOST", "NAMESPACE", "TARGET", "CERTIFICATE", "OPTIONS")
      for one in hosts {
        let report = reports.first { $0.namespace == one.certificateNamespace && $0.name == Exposure.name(of: one.host) }
        let name = one.host + (one.httpsPort.flatMap { $0 == 443 ? nil : ":\($0)" } ?? "")
        let options = (one.addresses.map { "address=\($0)" } + one.options).joined(separator: " ")
        let state = report?.ready == true ? "issued" : "not issued"
        guard one.isServed else {
          table.row(name, one.namespace, "not served: another Gateway has its name or port", state, "")
          continue
        }
        if one.routes.isEmpty { table.row(name, one.namespace, one.isClosed ? "closed" : "no route", state, options) }
        for route in one.routes {
          let targets: String = route.targets.joined(separator: ",") + (route.node.map { " on \($0)" } ?? "")
          let target = route.redirect.map { "redirect to \($0)" } ?? targets
          table.row(name + (route.path ?? ""), one.namespace, target, state, options)
        }
      }
      return table.isEmpty ? ["No host name is exposed. Expose one with: mesh-node expose SERVICE HOST"] : table.lines
    }
    return .done
  }

  func remove() async throws -> ExitStatus {
    guard !arguments.operands.isEmpty else { throw UsageError("specify the host name: mesh-node expose --remove shop.example") }
    try refuseOptions(beside: "remove", but: ["namespace", "path", "dry-run"])
    let hosts = try arguments.operands.map { try ExposeOperands.host($0) }
    let path = try ExposeOperands.path(arguments)
    guard path != nil || arguments.value("path") == nil else { throw UsageError("--path / covers all paths; leave it out") }
    let client = try AdminClient(arguments)
    let namespace = arguments.namespace
    let isDryRun = arguments.flag("dry-run")
    let writer = ExposureWriter(client: client, namespace: namespace)
    var remarks: [String] = []
    let report = try await client.atOneRevision { revision -> ApplyReport in
      let objects = try ExposureState(asking: client).objects
      let removal = try writer.judgedRemoval {
        ExposureRemoval(of: hosts, path: path, in: namespace, among: objects, after: $0).change
      }
      guard removal.refusals.isEmpty else {
        throw CommandFailure((removal.refusals + ["nothing was changed"]).joined(separator: "\n"))
      }
      remarks = removal.remarks
      return try writer.carryOut(removal, at: revision, isDryRun: isDryRun)
    }
    for remark in remarks { Terminal.errorLine(Terminal.clean("warning: \(remark)")) }
    return try conclude(report, as: arguments.format, dryRun: isDryRun, waited: !isDryRun)
  }

  private func refuseOptions(beside mode: String, but allowed: [String]) throws(UsageError) {
    let given = Command.expose.options.map(\.name).filter { arguments.value($0) != nil || arguments.flag($0) }
    if let other = given.first(where: { $0 != mode && !allowed.contains($0) }) {
      throw UsageError("--\(other) does not go with --\(mode)")
    }
  }
}

extension AdminClient {
  /// Deletes the objects in one change, and skips those that do not exist.
  func delete(_ keys: [ObjectKey], at revision: UInt64?, dryRun: Bool = false) throws -> ApplyReport {
    let sources = try keys.flatMap { key in
      try objects("kind=\(queryEscaped(key.kind.rawValue))&namespace=\(key.namespace)&name=\(key.name)&form=json").map {
        stored in
        let metadata = JSONValue.object(["name": .string(key.name), "namespace": .string(key.namespace)])
        // Identify a Secret by its name only, since the node returns Secrets without their values.
        let secret = JSONValue.object(["apiVersion": .string("v1"), "kind": .string("Secret"), "metadata": metadata])
        return ConfigSource(name: "expose", bytes: key.kind == .secret ? secret.text : Array(stored.json.utf8))
      }
    }
    var request = DeleteRequest(
      objects: [], sources: sources, namespace: "default", dryRun: dryRun, ignoreNotFound: true, wait: !dryRun,
      timeoutMilliseconds: 30_000)
    request.expectedRevision = revision
    return try call(AdminAPI.delete, request, timeout: .seconds(35))
  }
}
