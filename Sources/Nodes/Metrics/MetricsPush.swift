import Cluster
import Controllers
import MeshActors
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// Sends the node's metrics to those whom the mesh names for it (`defaultProviders.metrics`), over OTLP.
actor MetricsPush: NodeComponent {
  private let node: NodeRuntime
  /// Why the last push to each receiver has failed.
  private var failures: [TelemetryReceiver: String] = [:]

  init(node: NodeRuntime) { self.node = node }

  func problems() async -> [Problem] {
    let receivers = await node.snapshots.serving?.snapshot.settings.metricReceivers ?? []
    return receivers.compactMap { receiver in
      failures[receiver].map {
        Problem(.telemetryExport, "metrics for \(receiver.service.host):\(receiver.service.port) are lost: \($0)")
      }
    }
  }

  func run() async {
    let started = Self.nanoseconds(node)
    await Reconciler().run(after: MetricsLimits.pushInterval) {
      guard let snapshot = await node.snapshots.serving?.snapshot, !snapshot.settings.metricReceivers.isEmpty
      else { return .poll(MetricsLimits.pushInterval) }
      let requests = OTLPMetrics.requests(
        await NodeMetrics(node: node).families(),
        resource: [
          ("service.name", "mesh-node"), ("service.instance.id", node.node.name.string),
          ("service.version", MeshVersion.version), ("k8s.cluster.name", node.file.cluster.string),
        ], started: started, now: Self.nanoseconds(node))
      for receiver in snapshot.settings.metricReceivers {
        let problem = await push(requests, to: receiver, in: snapshot)
        guard problem != failures[receiver] else { continue }
        failures[receiver] = problem
        let name = "\(receiver.service.host):\(receiver.service.port)"
        if let problem {
          node.log.warning("metrics for \(name) are lost: \(problem)")
        } else {
          node.log.info("\(name) takes metrics again")
        }
      }
      return .poll(MetricsLimits.pushInterval)
    }
  }

  /// No request is repeated, since the next push has the same sums. Returns the reason why some series did not arrive.
  private func push(_ requests: [ExportQueue.Batch], to receiver: TelemetryReceiver, in snapshot: MeshSnapshot) async -> String?
  {
    // Calls inside the mesh are some workload's.
    let sender = snapshot.localWorkloads.first { $0.calledServices[receiver.service] != nil }
    var counts = ExportCounts()
    for request in requests {
      var verdict = ExportVerdict.later(after: nil)
      if let sender, counts.dropped == 0 {
        verdict = await node.proxy.send(request.bytes, to: receiver, forWorkload: snapshot.workloads[sender.workload].key)
      }
      counts.add(request.count, with: verdict)
    }
    node.proxy.count(pushed: counts, to: receiver)
    if sender == nil { return "no workload of this node can call that service" }
    return counts.dropped > 0 ? "it does not answer, or is overloaded" : counts.refused > 0 ? "it refuses them" : nil
  }

  private static func nanoseconds(_ node: NodeRuntime) -> UInt64 { node.parts.clock.milliseconds() * 1_000_000 }
}
