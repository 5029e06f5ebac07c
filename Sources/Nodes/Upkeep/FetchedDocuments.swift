import Admin
import Cluster
import FeatureSupport
import MeshActors
import ModuleControl
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// The key sets, SPIFFE bundles and modules that the node fetches for its configuration.
struct FetchedDocuments: NodeComponent {
  let bundles: SPIFFEBundleCache
  let keySets: JWKSCache
  let modules: WasmModuleLoader
  let features: ServedFeatures
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher
  let clock: WallClock

  /// Fetches what the configuration in force names. Stored SPIFFE bundles stay until there is a configuration.
  func followConfiguration() async {
    if let snapshot = await snapshots.serving?.snapshot, snapshot.revision > 0 {
      await bundles.want(snapshot.settings.workloadTLS.authorities.bundleURLs)
    }
    await followKeySetsAndModules()
  }

  func followKeySetsAndModules() async {
    await keySets.follow(snapshots)
    await modules.want(snapshots.modules)
  }

  func run() async {
    async let missed: Void = refreshMissedKeySets()
    for await _ in features.keyServers.changes.stream { await keySets.follow(snapshots) }
    await missed
  }

  private func refreshMissedKeySets() async {
    for await source in proxy.missedKeySets { await keySets.refreshNow(source) }
  }

  func stop(_ phase: StopPhase) async {
    guard case .closing = phase else { return }
    await bundles.close()
    await keySets.close()
    await modules.close()
  }

  func problems() async -> [Problem] {
    await Self.problems(.spiffeBundleFetch, "SPIFFE bundle", bundles.statuses)
      + Self.problems(.keySetFetch, "key set", keySets.statuses) + modules.problems
  }

  func metrics() async -> [MetricFamily] { families(await bundles.statuses) }

  /// Reports failed fetches. Traffic continues with the last good copy.
  private static func problems<Content>(_ code: Problem.Code, _ name: String, _ statuses: [DocumentStatus<Content>])
    -> [Problem]
  {
    statuses.compactMap { status in
      status.trouble.map {
        Problem(code, "the \(name) of \(status.source): \($0)", severity: status.content == nil ? .error : .warning)
      }
    }
  }

  /// The state of the SPIFFE bundles that the configuration names, by URL.
  private func families(_ statuses: [DocumentStatus<SPIFFEBundle>]) -> [MetricFamily] {
    guard !statuses.isEmpty else { return [] }
    let now = clock.seconds
    func series(_ value: (DocumentStatus<SPIFFEBundle>) -> Double?) -> [([String], Double)] {
      statuses.compactMap { status in value(status).map { (["\(status.source)"], $0) } }
    }
    return [
      MetricFamily(\.meshSPIFFEBundleAgeSeconds, series { $0.fetchedAtUnixSeconds.map { Double(max(0, now - $0)) } }),
      MetricFamily(\.meshSPIFFEBundleAuthorities, series { $0.content.map { Double($0.authorities.count) } }),
      MetricFamily(
        \.meshSPIFFEBundleFailuresTotal,
        series: statuses.map { MetricSeries(labelValues: ["\($0.source)"], value: .number(Double($0.failures))) }),
    ]
  }
}
