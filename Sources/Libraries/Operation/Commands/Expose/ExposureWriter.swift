import AdminProtocol
import MeshObjects
import SnapshotModel

/// Dry-runs a change to an exposed host on the node, and then applies it.
struct ExposureWriter {
  let client: AdminClient
  let namespace: String

  private func preview(_ change: ExposureChange) throws -> GatewayPreviewAnswer {
    let request = GatewayPreviewRequest(
      writing: Self.sources(change.written + change.secrets), deleting: change.dropped, hosts: change.hosts,
      in: namespace)
    return try client.call(AdminAPI.previewGateways, request, timeout: .seconds(60))
  }

  /// Dry-runs the change, and returns it with the resulting errors and notes.
  func judged(_ planned: ExposureChange) throws -> ExposureChange {
    guard planned.refusals.isEmpty else { return planned }
    return Self.judged(planned, by: try preview(planned))
  }

  /// Plans a removal using its own dry run, and repeats the dry run only if that changed the plan.
  func judgedRemoval(_ plan: (GatewayComparison?) -> ExposureChange) throws -> ExposureChange {
    let draft = plan(nil)
    guard draft.refusals.isEmpty else { return draft }
    let draftPreview = try preview(draft)
    let removal = plan(draftPreview.comparison)
    return removal.dropped == draft.dropped ? Self.judged(removal, by: draftPreview) : try judged(removal)
  }

  private static func judged(_ planned: ExposureChange, by answer: GatewayPreviewAnswer) -> ExposureChange {
    var change = planned
    change.judge(by: answer.comparison, teams: Set(answer.teams))
    return change
  }

  /// Applies the change. The node refuses the writes if the configuration has changed since the dry run.
  ///
  /// It first writes the objects, and then deletes those that are no longer used. The two reports are merged into one.
  func carryOut(_ change: ExposureChange, at revision: UInt64, isDryRun: Bool = false) throws -> ApplyReport {
    var reports: [ApplyReport] = []
    if !change.written.isEmpty {
      reports.append(try apply(change.written + change.secrets, at: revision, isDryRun: isDryRun))
    }
    // A removal writes nothing, or only the Gateways that it closes.
    let isRemoval = change.written.allSatisfy { $0.key.kind == .kubernetesGateway }
    // Drop the findings about a closed Gateway, since they concern policies that are deleted next.
    if isRemoval, !reports.isEmpty { reports[0].findings = [] }
    // Unless it is a removal, a dry run skips the deletion, since it has not written the route that makes these objects unused.
    if !change.dropped.isEmpty, !isDryRun || isRemoval {
      reports.append(try client.delete(change.dropped, at: reports.isEmpty ? revision : nil, dryRun: isDryRun))
    }
    guard var report = reports.last else { throw CommandFailure("there is nothing to change") }
    report.changes = reports.flatMap(\.changes)
    report.findings = reports.flatMap(\.findings).filter { finding in
      // Drop these findings: the dry run checked all steps together, and a shared port is only reported on the first run.
      ![Finding.Code.widenedAccess, Finding.Code.gatewayPort, Finding.Code.sharedGatewayPort].contains(finding.code)
    }
    let isFirstRun = report.changes.contains { $0.knownAction == .created && $0.kind == ObjectKind.httpRoute.rawValue }
    if isFirstRun {
      report.findings += reports.flatMap(\.findings).filter { $0.code == Finding.Code.sharedGatewayPort }.prefix(1)
    }
    return report
  }

  private static func sources(_ documents: [ExposureChange.Document]) -> [ConfigSource] {
    [ConfigSource(name: "expose", text: documents.map(\.text).joined(separator: "---\n"))]
  }

  private func apply(_ documents: [ExposureChange.Document], at revision: UInt64, isDryRun: Bool) throws -> ApplyReport {
    try client.apply(Self.sources(documents), in: namespace, at: revision, isDryRun: isDryRun, within: .seconds(30))
  }
}
