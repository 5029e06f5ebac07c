import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

extension Exchange {
  var ends: CallEnds {
    var ends = CallEnds(downstream: caller, source: peers.source, target: inboundAdmission?.target ?? peers.inbound)
    if let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) {
      ends.service = snapshot.clusters[cluster].service
    }
    ends.host = head.headers.copy(head.host)
    return ends
  }

  /// Counts a local reply that routing or parsing has decided on. `AdmissionPipeline.record` counts those of admission.
  /// Returns false for one that is no refusal.
  func countRefusal(_ answer: LocalReply) -> Bool {
    if answer.flags.contains(.downstreamProtocolError) {
      // A client that falls silent or leaves has not been refused.
      guard answer.status != 408, !answer.details.hasSuffix(MessageError.Reason.endedEarly.rawValue) else { return false }
      if head.methodName.isEmpty {
        worker.refusals.count(.protocolError, answer.details, from: caller, in: state)
      } else {
        worker.refusals.count(.protocolError, answer.details, ends, in: state)
      }
    } else if answer.flags.contains(.noRouteFound) {
      worker.refusals.count(.noRoute, requestLine, ends, in: state)
    } else if case .blackHole = routing.plan.outcome, answer.status == 502 {
      worker.refusals.count(.registryOnly, requestLine, ends, in: state)
    } else {
      return false
    }
    return true
  }

  /// Without the query, which may hold secrets.
  private var requestLine: String {
    "\(head.headers.text(head.methodName)) \(head.headers.text(head.authority))\(head.headers.text(head.path))"
  }
}
