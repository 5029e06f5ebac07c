import Admin
import Cluster
import Controllers
import MeshActors
import MeshObjects
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// Watches the ends of the certificates that this node shows or trusts, and their files.
actor CertificateWatch: NodeComponent {
  private static let logInterval: Duration = .seconds(60)
  /// A gateway may have a thousand certificates to parse, and `top` asks every second.
  private static let memorySeconds: Int64 = 2

  private let node: NodeRuntime
  private var known: (revision: UInt64?, at: Int64, problems: [Problem])?

  init(node: NodeRuntime) { self.node = node }

  /// Says once in the log what `status` says as long as it lasts.
  func run() async {
    async let files: Void = watchFiles()
    var said: Set<String> = []
    await Reconciler().run {
      let texts = await (ofHeldCertificates() + CertificateReports(node.cluster.view, at: node.parts.clock.seconds).problems)
        .map(\.text)
      for text in texts where !said.contains(text) { node.log.warning(text) }
      said = Set(texts)
      return .poll(Self.logInterval)
    }
    await files
  }

  /// Serves renewed certificate files without a change of the configuration.
  private nonisolated func watchFiles() async {
    var seen: Set<FileStamp> = []
    await Reconciler().run(after: FileLimits.tlsFileInterval) {
      let changed = node.proxy.changedTLSFiles
      // The files must have stood still, because a certificate and its key are not written at the same moment.
      if !changed.isEmpty, changed == seen { await node.snapshots.refresh() }
      seen = changed
      return .poll(FileLimits.tlsFileInterval)
    }
  }

  func problems() async -> [Problem] { await endOfTraffic() + ofHeldCertificates() }

  private func endOfTraffic() async -> [Problem] {
    guard node.cluster.view.apart == nil, let end = await node.identities.endOfTraffic, end > node.parts.clock.seconds
    else { return [] }
    let text =
      "nobody can renew the certificates of node \(node.cluster.local.name) now, "
      + "so its calls to and from other hosts stop at \(AdminTime.text(seconds: end))"
    return [Problem(.certificateExpiring, text, remedy: "see that it reaches a majority of the voters before then")]
  }

  private func ofHeldCertificates() async -> [Problem] {
    let revision = await node.snapshots.serving?.snapshot.revision
    let now = node.parts.clock.seconds
    if let known, known.revision == revision, (0..<Self.memorySeconds).contains(now - known.at) { return known.problems }
    var problems = await node.certificates.compactMap { held in
      held.note(at: now).map { Problem(held.state(at: now).isUsable ? .certificateExpiring : .certificateInvalid, $0) }
    }
    // A CDN in front of the gateway may accept any name, so this is no error.
    for finding in await node.snapshots.serving?.uncoveredHosts ?? [] {
      problems.append(
        Problem(.certificateInvalid, "\(finding.object): \(finding.reason)", severity: .warning, remedy: finding.hint))
    }
    known = (revision, now, problems)
    return problems
  }

  func metrics() async -> [MetricFamily] {
    let ends = await node.certificates.map {
      (["\($0.kind)", $0.name, hexString($0.certificate.serial)], Double($0.certificate.notAfter))
    }
    return [
      .gauge(
        "mesh_certificate_expiry_timestamp_seconds", "When a certificate that this node shows or trusts ends, in Unix time.",
        ["kind", "name", "serial"], ends)
    ]
  }
}
