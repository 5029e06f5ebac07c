import AdminProtocol
import Cluster
import FeatureSupport
import MeshActors
import MeshObjects
import Networking
import Primitives
import Transport

/// Applies, deletes and rolls back objects, and waits until the nodes serve the result.
struct ConfigurationChanges {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  let configurationClient: ConfigurationClient
  let propagation: RevisionPropagation
  let audit: (any AuditSink)?
  let policyAdvisor: PolicyAdvisor
  /// Named as the author of a change, and in the audit log.
  let client: AuditedClient?

  func apply(_ request: ApplyRequest) async throws -> ApplyReport {
    try await change(
      ConfigChange(
        .apply(request.sources, isStrict: request.strict),
        isDryRun: request.dryRun, namespace: request.namespace, isNamespaceFixed: request.namespaceIsFixed == true,
        author: author, expectedRevision: request.expectedRevision),
      wait: request.wait && !request.dryRun, milliseconds: request.timeoutMilliseconds)
  }

  func delete(_ request: DeleteRequest) async throws -> ApplyReport {
    let names = try request.objects.map { text in
      let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
      guard parts.count == 2 else { throw AdminFailure.invalid("'\(text)' is not KIND/NAME") }
      return ConfigChange.ObjectName(kind: parts[0], namespace: request.namespace, name: parts[1])
    }
    return try await change(
      ConfigChange(
        .delete(
          names, heldBy: request.sources,
          ignoresMissing: request.ignoreNotFound),
        isDryRun: request.dryRun, namespace: request.namespace, isNamespaceFixed: request.namespaceIsFixed == true,
        author: author, expectedRevision: request.expectedRevision),
      wait: request.wait && !request.dryRun, milliseconds: request.timeoutMilliseconds)
  }

  func rollback(_ request: RollbackRequest) async throws -> ApplyReport {
    try await change(
      ConfigChange(.rollBack(to: request.revision), isDryRun: request.dryRun, author: author),
      wait: request.wait && !request.dryRun, milliseconds: request.timeoutMilliseconds)
  }

  var author: String { "\(client.map { "\($0.person) at " } ?? "")node \(cluster.local.name)" }

  /// Submits the change and, with `wait`, waits until the nodes serve it.
  ///
  /// - Parameter auditsDenial: whether a denial is written to the audit log even if the change is a dry run.
  func change(_ change: ConfigChange, wait: Bool, milliseconds: Int, auditsDenial: Bool = false) async throws -> ApplyReport {
    let started = ContinuousClock.now
    let deadline = started + .milliseconds(max(1, min(milliseconds, 600_000)))
    var change = change
    change.deadline = deadline
    let access = await AccessChange.of(change, in: snapshots)
    let reply: ConfigReply
    do { reply = try await configurationClient.submit(change, deadline: deadline) } catch let error as MeshError {
      guard error.code == .tooLarge else { throw error }
      let remedy: String =
        if case .rollBack = change.operation {
          "go back one revision at a time; where one is too large, apply its objects in parts, from their files or an export"
        } else {
          "split it into several parts"
        }
      throw AdminFailure(code: .tooLarge, message: "\(error.message): \(remedy)")
    }
    guard reply.isAccepted else {
      if !change.isDryRun || auditsDenial, let client, let denied = reply.denial(of: .user(uid: client.credentials.user)) {
        cluster.denied(denied)
      }
      let isStrict = if case .apply(_, isStrict: true) = change.operation { true } else { false }
      let counts = [Finding.Severity.error, .warning].compactMap { level -> String? in
        let count = reply.findings.filter { $0.severity == level }.count
        let isTolerated = level == .warning && !isStrict
        guard count > 0, !isTolerated else { return nil }
        return "\(count) \(level)\(count == 1 ? "" : "s")"
      }
      let isConflict = reply.findings.contains { $0.code == Finding.Code.conflict }
      throw AdminFailure(
        code: isConflict ? .conflict : .invalid, message: "refused: \(counts.joined(separator: ", ")); nothing was changed",
        findings: reply.findings.map(FindingInfo.init))
    }
    if !change.isDryRun { audit?.note(change, reply) { [client] in client?.add(to: &$0) } }
    var report = ApplyReport(
      revision: reply.revision,
      changes: reply.changes,
      findings: reply.findings.map(FindingInfo.init), serving: [], lagging: [], elapsedMilliseconds: 0)
    async let forecast = access?.forecast(with: policyAdvisor)
    if wait {
      report.take(await propagation.wait(for: reply.revision, deadline: deadline))
      let written = Set(reply.changes.map { "\($0.kind) \($0.namespace)/\($0.name)" })
      let dropped = await snapshots.compilerWarnings.filter { written.contains($0.object) || written.contains($0.label) }
      report.findings += dropped.beyond(reply.findings).map(FindingInfo.init)
    }
    report.elapsedMilliseconds = started.duration(to: .now).inMilliseconds
    report.recordedCalls = await forecast
    return report
  }
}

extension FindingInfo {
  init(_ finding: Finding) {
    let separator = finding.path.isEmpty ? "" : " "
    let object = finding.object.isEmpty ? "" : finding.object + separator
    self.init(
      level: finding.severity.rawValue, code: finding.code, file: finding.source, line: finding.line, column: finding.column,
      field: object + finding.path.description,
      message: finding.reason, hint: finding.hint, displaced: finding.displaced?.description)
  }
}
