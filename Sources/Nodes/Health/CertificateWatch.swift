import Admin
import Cluster
import FeatureSupport
import MeshActors
import MeshObjects
import Networking
import NodeSetup
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// Monitors the expiry and the files of the certificates that this node presents or trusts.
actor CertificateWatch: NodeComponent {
  private static let logInterval: Duration = .seconds(60)
  /// How long the result is cached. A gateway may have a thousand certificates to parse, and `top` polls every second.
  private static let memorySeconds: Int64 = 2

  private let parts: NodeParts
  private let cluster: ClusterRuntime
  private let proxy: ProxyRuntime
  private let snapshots: SnapshotPublisher
  private let identities: CertificateManager
  private let certificates: @Sendable () async -> [HeldCertificate]
  private var cached: (revision: UInt64?, at: Int64, problems: [Problem])?

  init(
    parts: NodeParts, cluster: ClusterRuntime, proxy: ProxyRuntime, snapshots: SnapshotPublisher,
    identities: CertificateManager, certificates: @escaping @Sendable () async -> [HeldCertificate]
  ) {
    self.parts = parts
    self.cluster = cluster
    self.proxy = proxy
    self.snapshots = snapshots
    self.identities = identities
    self.certificates = certificates
  }

  /// Logs each problem once; `status` shows it for as long as it lasts.
  func run() async {
    async let files: Void = watchFiles()
    var said: Set<String> = []
    await Reconciler().run {
      let texts = await (heldCertificateProblems() + CertificateReports(cluster.view, at: parts.clock.seconds).problems)
        .map(\.text)
      for text in texts where !said.contains(text) { parts.log.warning(text) }
      said = Set(texts)
      return .poll(Self.logInterval)
    }
    await files
  }

  /// Serves renewed certificate files without a change of the configuration.
  private nonisolated func watchFiles() async {
    var seen: TLSFiles?
    await Reconciler().run(after: FileLimits.tlsFileInterval) {
      let changed = await proxy.changedTLSFiles()
      // Wait until the files stop changing, since a certificate and its key are not written at the same moment.
      if changed != nil, changed == seen { await snapshots.refresh() }
      seen = changed
      return .poll(FileLimits.tlsFileInterval)
    }
  }

  func problems() async -> [Problem] { await endOfTraffic() + heldCertificateProblems() }

  private func endOfTraffic() async -> [Problem] {
    guard cluster.view.apart == nil, let end = await identities.endOfTraffic, end > parts.clock.seconds
    else { return [] }
    let text =
      "nobody can renew the certificates of node \(cluster.local.name) now, "
      + "so its calls to and from other hosts stop at \(UTCTime.text(seconds: end))"
    return [Problem(.certificateExpiring, text, remedy: "see that it reaches a majority of the voters before then")]
  }

  private func heldCertificateProblems() async -> [Problem] {
    let revision = await snapshots.serving?.snapshot.revision
    let now = parts.clock.seconds
    if let cached, cached.revision == revision, (0..<Self.memorySeconds).contains(now - cached.at) { return cached.problems }
    var problems = await certificates().compactMap { held in
      held.note(at: now).map { Problem(held.state(at: now).isUsable ? .certificateExpiring : .certificateInvalid, $0) }
    }
    problems += RevocationProblems.of(await snapshots.serving?.snapshot.gateways ?? [], files: proxy.tlsFiles, at: now)
    // A CDN in front of the gateway may accept any name, so this is no error.
    for finding in await snapshots.serving?.uncoveredHosts(files: proxy.tlsFiles) ?? [] {
      problems.append(
        Problem(.certificateInvalid, "\(finding.object): \(finding.reason)", severity: .warning, remedy: finding.hint))
    }
    cached = (revision, now, problems)
    return problems
  }

  func metrics() async -> [MetricFamily] {
    let ends = await certificates().map {
      (["\($0.kind)", $0.name, hexString($0.certificate.serial)], Double($0.certificate.notAfter))
    }
    return [MetricFamily(\.meshCertificateExpiryTimestampSeconds, ends)]
  }
}
