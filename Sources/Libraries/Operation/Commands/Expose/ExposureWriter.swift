import AdminProtocol
import MeshObjects
import SnapshotModel

/// Dry-runs a change to an exposed host on the node, and then applies it.
struct ExposureWriter {
  let client: AdminClient
  let namespace: String

  private func preview(_ change: ExposureChange) throws -> GatewayPreviewAnswer {
    let request = GatewayPreviewRequest(
      writing: Self.sources(change.written + change.secrets), deleting: change.obsolete + change.dropped, hosts: change.hosts,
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
    if !answer.olderNodes.isEmpty {
      let nodes = answer.olderNodes.joined(separator: ", ")
      change.refusals.append(
        "the version on \(nodes) cannot serve this host name beside Istio's Gateways; finish the upgrade first")
    }
    return change
  }

  /// Applies the change. The node refuses the writes if the configuration has changed since the dry run.
  ///
  /// There are up to three steps, whose reports are merged into one: moving a host from Istio's objects to the Gateway API,
  /// writing the objects, and deleting those that are no longer used.
  func carryOut(_ change: ExposureChange, at revision: UInt64, isDryRun: Bool = false) throws -> ApplyReport {
    var reports: [ApplyReport] = []
    var expectedRevision = revision
    let movesFromIstio = !change.bridge.isEmpty
    if movesFromIstio {
      // Make sure that the final objects would be accepted, before anything is changed.
      _ = try apply(change.written + change.secrets, at: expectedRevision, isDryRun: true)
      expectedRevision = try apply(change.bridge, at: expectedRevision, isDryRun: false).revision
      var handover = try client.delete(change.obsolete, at: expectedRevision)
      handover.findings = []
      expectedRevision = handover.revision
      reports.append(handover)
    }
    if !change.written.isEmpty {
      reports.append(try apply(change.written + change.secrets, at: expectedRevision, isDryRun: isDryRun))
    }
    // A removal writes nothing, or only the Gateways that it closes.
    let isRemoval = change.written.allSatisfy { $0.key.kind == .kubernetesGateway }
    // Drop the findings about a closed Gateway, since they concern policies that are deleted next.
    if isRemoval, !reports.isEmpty { reports[0].findings = [] }
    // Unless it is a removal, a dry run skips the deletion, since it has not written the route that makes these objects unused.
    if !change.dropped.isEmpty, !isDryRun || isRemoval {
      reports.append(try client.delete(change.dropped, at: reports.isEmpty ? expectedRevision : nil, dryRun: isDryRun))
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
