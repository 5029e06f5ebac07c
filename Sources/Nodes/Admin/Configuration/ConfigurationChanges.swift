import Cluster
import Consensus
import FoundationEssentials
import HTTPCodec
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel
import Transport

/// Apply, delete and get.
extension AdminRoutes {
  func apply(_ request: ApplyRequest) async throws -> ApplyReport {
    try await change(
      ConfigChange(
        .apply(request.sources, isStrict: request.strict),
        isDryRun: request.dryRun, namespace: request.namespace, isNamespaceFixed: request.namespaceIsFixed == true,
        author: author),
      wait: request.wait && !request.dryRun, milliseconds: request.timeoutMilliseconds)
  }

  func delete(_ request: DeleteRequest) async throws -> ApplyReport {
    let names = try request.objects.map { text in
      let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
      guard parts.count == 2 else { throw AdminFailure(code: .invalid, message: "'\(text)' is not KIND/NAME") }
      return ConfigChange.ObjectName(kind: parts[0], namespace: request.namespace, name: parts[1])
    }
    return try await change(
      ConfigChange(
        .delete(
          names, heldBy: request.sources,
          ignoresMissing: request.ignoreNotFound),
        isDryRun: request.dryRun, namespace: request.namespace, isNamespaceFixed: request.namespaceIsFixed == true,
        author: author),
      wait: request.wait && !request.dryRun, milliseconds: request.timeoutMilliseconds)
  }

  var author: String { "\(auditedClient.map { "\($0.person) at " } ?? "")node \(node.node.name)" }

  func change(_ change: ConfigChange, wait: Bool, milliseconds: Int) async throws -> ApplyReport {
    let started = ContinuousClock.now
    let deadline = started + .milliseconds(max(1, min(milliseconds, 600_000)))
    let reply: ConfigReply
    do { reply = try await node.configuration.submit(change, deadline: deadline) } catch let error as MeshError {
      guard error.code == .tooLarge else { throw error }
      throw AdminFailure(code: .tooLarge, message: "\(error.message): apply it in several parts")
    }
    guard reply.isAccepted else {
      let isStrict = if case .apply(_, isStrict: true) = change.operation { true } else { false }
      let counts = [Finding.Severity.error, .warning].compactMap { level -> String? in
        let count = reply.findings.filter { $0.severity == level }.count
        return count == 0 || level == .warning && !isStrict ? nil : "\(count) \(level)\(count == 1 ? "" : "s")"
      }
      let isConflict = reply.findings.contains { $0.code == Finding.Code.conflict }
      throw AdminFailure(
        code: isConflict ? .conflict : .invalid, message: "refused: \(counts.joined(separator: ", ")); nothing was changed",
        findings: reply.findings.map(FindingInfo.init))
    }
    auditConfiguration(change, reply)
    var report = ApplyReport(
      revision: reply.revision,
      changes: reply.changes,
      findings: reply.findings.map(FindingInfo.init), serving: [], lagging: [], elapsedMilliseconds: 0)
    if wait {
      report.take(await node.serving.wait(for: reply.revision, deadline: deadline))
    }
    report.elapsedMilliseconds = started.duration(to: .now).inMilliseconds
    return report
  }

  private typealias Stored = (key: RecordKey, object: ObjectRecord)

  private static func asked(_ filter: ObjectFilter, in control: ControlState) -> [Stored] {
    control.objects.inKeyOrder(where: filter.admits)
  }

  /// Every object as YAML that can be applied again. There may be tens of thousands: each core writes a part of them.
  func export(_ query: QueryParameters) async throws -> HTTPResponse {
    let hasSecrets = query["secrets"] != "false"
    let all = Self.asked(try ObjectFilter(query), in: node.cluster.view.control)
    let parts = stride(from: 0, to: all.count, by: AdminLimits.exportedAtOnce).map {
      all[$0..<min($0 + AdminLimits.exportedAtOnce, all.count)]
    }
    let texts = await askAll(parts) { Self.yaml($0, hasSecrets: hasSecrets) }.map(\.value)
    var body = Allocator.room(of: texts.reduce(0) { $0 + $1.count + "---\n".utf8.count })
    for text in texts where !text.isEmpty {
      if !body.isEmpty { body += "---\n".utf8 }
      body += text
    }
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/yaml")], body: body)
  }

  private static func yaml(_ objects: ArraySlice<Stored>, hasSecrets: Bool) -> [UInt8] {
    var text: [UInt8] = []
    for (key, stored) in objects {
      guard let kind = ObjectKind(rawValue: key.kind), hasSecrets || kind != .secret,
        let document = ShownObject.yaml(canonical: stored.bytes, kind: kind)
      else { continue }
      if !text.isEmpty { text += "---\n".utf8 }
      text += document
    }
    return text
  }

  func objects(_ query: QueryParameters) async throws -> [StoredObjectInfo] {
    let filter = try ObjectFilter(query)
    if query["consistent"] == "true" { try await node.configuration.reachDecided(deadline: .now + .seconds(10)) }
    let control = node.cluster.view.control
    let asked = Self.asked(filter, in: control)
    let form = query["form"].flatMap(ObjectForm.init)
    let hasStatus = form != .row && asked.contains { $0.key.group == GatewayAPI.group }
    let status = ObjectStatus(gateways: hasStatus ? await gatewayStatus() : nil, addresses: control.addresses)
    return asked.compactMap { StoredObjectInfo($0.key, $0.object, status, form: form) }
  }

  /// The status that the mesh adds to written objects.
  func objectStatus() async -> ObjectStatus {
    ObjectStatus(gateways: await gatewayStatus(), addresses: node.cluster.view.control.addresses)
  }

  /// The status of Gateway API objects; nil where there are none.
  private func gatewayStatus() async -> GatewayAPI.Status? {
    let control = node.cluster.view.control
    guard control.objects.keys.contains(where: { $0.group == GatewayAPI.group }) else { return nil }
    let objects = control.sortedObjects.compactMap { _, stored in
      (try? MeshObject.decode(canonical: stored.bytes, opening: node.cluster.secrets.open)).map {
        StoredObject($0, created: stored.created.number)
      }
    }
    let snapshot = await node.snapshots.serving?.snapshot
    return node.gatewayConditions.follow { times in
      GatewayAPI.Status(
        objects: DiscoveredNamespaces.visible(objects), services: snapshot?.services ?? [], domain: node.file.domain,
        address: node.node.address, secondAddress: node.node.secondAddress,
        nodes: Set(node.cluster.view.members.flatMap(\.hosts.all) + node.cluster.local.seeds.flatMap(\.hosts.all)),
        after: times, at: node.parts.clock.seconds)
    }
  }
}

extension FindingInfo {
  /// Whether it says that a document was skipped, which the list of changes says, too.
  public var isOfSkipped: Bool { code == Finding.Code.skipped }

  init(_ finding: Finding) {
    let object = finding.object.isEmpty ? "" : finding.object + (finding.path.isEmpty ? "" : " ")
    self.init(
      level: finding.severity.rawValue, code: finding.code, file: finding.source, line: finding.line, column: finding.column,
      field: object + finding.path.description,
      message: finding.reason, hint: finding.hint)
  }
}

/// Which objects are asked for.
struct ObjectFilter {
  /// Empty: every kind.
  private var kinds: Set<String> = []
  private let name: String?
  private let namespace: String?

  /// - Parameter query: `kind` takes several, with commas between.
  init(_ query: QueryParameters) throws {
    for text in (query["kind"] ?? "").split(separator: ",") {
      guard let kind = ObjectKind(named: String(text)) else {
        throw AdminFailure(
          code: .invalid, message: "there is no kind '\(text)'; \(ObjectKind.hint(forUnknown: String(text)))")
      }
      kinds.insert(kind.rawValue)
    }
    name = query["name"]
    namespace = query["namespace"]
  }

  func admits(_ key: RecordKey) -> Bool {
    (kinds.isEmpty || kinds.contains(key.kind)) && (name == nil || key.name == name)
      && (namespace == nil || key.namespace == namespace || key.namespace.isEmpty)
  }
}
