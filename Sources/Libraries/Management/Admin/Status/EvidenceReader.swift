import Cluster
import FoundationEssentials
import HTTPCodec
import Inspection
import MeshActors
import Primitives
import Transport

/// Returns all that `top` and the running releases are judged by, so that a wrong verdict can be replayed.
struct EvidenceReader {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let overviewCache: OverviewCache

  func evidence() async throws -> HTTPResponse {
    let overview: MeshOverview = await overviewCache.overview()
    var evidence = HealthEvidence(overview.graph, overview.traffic.calls, overview.facts)
    for record in ReleaseRecord.all(in: cluster.view.control) where record.release.phase.isUnderWay {
      evidence.releases[record.id] = await counts(of: record)
    }
    let body = Array(try JSONEncoder().encode(evidence))
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/json")], body: body)
  }

  private func counts(of record: ReleaseRecord) async -> [String: ReleaseReport] {
    let asked = ReleaseQuestion(service: record.service, began: record.release.began, after: 0)
    let outcome = await ProxyFanOut(cluster: cluster, system: system).ask(within: .seconds(2)) { proxy in
      var question = TrafficQuestion()
      question.release = asked
      return try await proxy.traffic(question).release ?? ReleaseReport()
    }
    return Dictionary(uniqueKeysWithValues: outcome.answers.map { ($0.key.string, $0.value) })
  }
}
