import Admin
import MeshObjects
import SnapshotModel

/// Has the node try the change of an exposed host, and carries it out.
struct ExposureWriter {
  let client: AdminClient
  let namespace: String

  private func preview(_ change: ExposureChange) throws -> GatewayPreviewAnswer {
    let request = GatewayPreviewRequest(
      writing: Self.sources(change.written + change.secrets), deleting: change.obsolete + change.dropped, hosts: change.hosts,
      in: namespace)
    return try client.call(AdminAPI.previewGateways, request, timeout: .seconds(60))
  }

  /// The change with the refusals and remarks of its dry run.
  func judged(_ planned: ExposureChange) throws -> ExposureChange {
    guard planned.refusals.isEmpty else { return planned }
    return Self.judged(planned, by: try preview(planned))
  }

  /// Plans a removal by its own dry run, and tries it again only where that has changed the plan.
  func judgedRemoval(_ plan: (GatewayComparison?) -> ExposureChange) throws -> ExposureChange {
    let plain = plan(nil)
    guard plain.refusals.isEmpty else { return plain }
    let trial = try preview(plain)
    let removal = plan(trial.comparison)
    return removal.dropped == plain.dropped ? Self.judged(removal, by: trial) : try judged(removal)
  }

  private static func judged(_ planned: ExposureChange, by answer: GatewayPreviewAnswer) -> ExposureChange {
    var change = planned
    change.judge(by: answer.comparison, teams: Set(answer.teams))
    if !answer.olderNodes.isEmpty {
      let nodes = answer.olderNodes.joined(separator: ", ")
      change.refusals.append("the version on \(nodes) cannot serve this host beside Istio's Gateways; finish the upgrade first")
    }
    return change
  }

  /// The node refuses the writes if anything has come between them and the dry run.
  func carryOut(_ change: ExposureChange, at revision: UInt64, isDryRun: Bool = false) throws -> ApplyReport {
    var reports: [ApplyReport] = []
    var present = revision
    if !change.bridge.isEmpty {
      _ = try apply(change.written + change.secrets, at: present, isDryRun: true)
      present = try apply(change.bridge, at: present, isDryRun: false).revision
      var handover = try client.delete(change.obsolete, at: present)
      handover.findings = []
      present = handover.revision
      reports.append(handover)
    }
    if !change.written.isEmpty { reports.append(try apply(change.written + change.secrets, at: present, isDryRun: isDryRun)) }
    let isRemoval = change.written.allSatisfy { $0.key.kind == .kubernetesGateway }
    // What is said about a closed Gateway concerns the policies that go next.
    if isRemoval, !reports.isEmpty { reports[0].findings = [] }
    // A dry run has not written the route that frees these objects.
    if !change.dropped.isEmpty, !isDryRun || isRemoval {
      reports.append(try client.delete(change.dropped, at: reports.isEmpty ? present : nil, dryRun: isDryRun))
    }
    guard var report = reports.last else { throw CommandFailure("there is nothing to change") }
    report.changes = reports.flatMap(\.changes)
    report.findings = reports.flatMap(\.findings).filter { finding in
      // The dry run has judged all steps together, and a port that is shared is news only at the first run.
      finding.code != Finding.Code.widenedAccess && finding.code != Finding.Code.sharedGatewayPort
    }
    if report.changes.contains(where: { $0.knownAction == .created && $0.kind == ObjectKind.httpRoute.rawValue }) {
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
