import Cluster
import FeatureSupport
import MeshActors
import NodeSetup
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// Pushes the node's metrics over OTLP to the providers in `defaultProviders.metrics`.
actor MetricsPush: NodeComponent {
  private let parts: NodeParts
  private let proxy: ProxyRuntime
  private let snapshots: SnapshotPublisher
  private let families: @Sendable () async -> [MetricFamily]
  /// Why the last push to each receiver has failed.
  private var failures: [TelemetryReceiver: String] = [:]

  init(
    parts: NodeParts, proxy: ProxyRuntime, snapshots: SnapshotPublisher,
    families: @escaping @Sendable () async -> [MetricFamily]
  ) {
    self.parts = parts
    self.proxy = proxy
    self.snapshots = snapshots
    self.families = families
  }

  func problems() async -> [Problem] {
    let receivers = await snapshots.serving?.snapshot.settings.metricReceivers ?? []
    return receivers.compactMap { receiver in
      failures[receiver].map {
        Problem(.telemetryExport, "metrics for \(receiver.service.host):\(receiver.service.port) are lost: \($0)")
      }
    }
  }

  func run() async {
    let started = nanoseconds
    await Reconciler().run(after: MetricsLimits.pushInterval) {
      guard let snapshot = await snapshots.serving?.snapshot, !snapshot.settings.metricReceivers.isEmpty
      else { return .poll(MetricsLimits.pushInterval) }
      let requests = OTLPMetrics.requests(
        await families(),
        resource: [
          ("service.name", "mesh-node"), ("service.instance.id", parts.node.name.string),
          ("service.version", MeshVersion.version), ("k8s.cluster.name", parts.file.cluster.string),
        ], started: started, now: nanoseconds)
      for receiver in snapshot.settings.metricReceivers {
        let problem = await push(requests, to: receiver, in: snapshot)
        guard problem != failures[receiver] else { continue }
        failures[receiver] = problem
        let name = "\(receiver.service.host):\(receiver.service.port)"
        if let problem {
          parts.log.warning("metrics for \(name) are lost: \(problem)")
        } else {
          parts.log.info("\(name) takes metrics again")
        }
      }
      return .poll(MetricsLimits.pushInterval)
    }
  }

  /// Sends the metrics once, and returns the error if some series were lost. The next push carries the totals, so it never retries.
  private func push(_ requests: [ExportQueue.Batch], to receiver: TelemetryReceiver, in snapshot: MeshSnapshot) async -> String?
  {
    // A call inside the mesh has to be sent on behalf of a local workload.
    let sender = snapshot.localWorkloads.first { $0.calledServices[receiver.service] != nil }
    var counts = ExportCounts()
    for request in requests {
      var verdict = ExportVerdict.later(after: nil)
      if let sender, counts.dropped == 0 {
        verdict = await proxy.send(request.bytes, to: receiver, forWorkload: snapshot.workloads[sender.workload].key)
      }
      counts.add(request.count, with: verdict)
    }
    proxy.count(pushed: counts, to: receiver)
    if sender == nil { return "no workload of this node can call that service" }
    if counts.dropped > 0 { return "it does not answer, or is overloaded" }
    return counts.refused > 0 ? "it refuses them" : nil
  }

  private var nanoseconds: UInt64 { parts.clock.milliseconds() * 1_000_000 }
}
