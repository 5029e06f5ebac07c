import AdminProtocol
import Cluster
import FeatureSupport
import HTTPServer
import MeshActors
import Primitives
import Traffic
import Transport

/// Answers `tap`: streams the requests of all nodes as they pass.
struct RequestTap {
  let cluster: ClusterRuntime
  let system: SocketActorSystem

  /// Sends requests of all nodes as they pass, until the client leaves.
  func tap(_ query: QueryParameters, on exchange: HTTPExchange) throws {
    let question = TapQuestion(number: .random(in: .min ... .max), filter: try TapFilter(query))
    exchange.stream { await send(question, to: exchange) }
  }

  private func send(_ question: TapQuestion, to exchange: HTTPExchange) async {
    let fanOut = ProxyFanOut(cluster: cluster, system: system)
    var known: [MissingNode] = []
    while !Task.isCancelled {
      let outcome = await fanOut.ask(within: .seconds(1)) {
        try await $0.tap(question)
      }
      let missing = RequestSearch.list(outcome.missing)
      for node in missing where !known.contains(node) { exchange.send(json: TapEvent(missing: node)) }
      known = missing
      let seen = outcome.answers.flatMap { node, report in report.requests.map { SeenRequest($0, on: node.string) } }
      for one in seen.sorted(by: { $0.request.ended < $1.request.ended }) {
        exchange.send(json: TapEvent(request: RequestLine(one)))
      }
      let leftOut = outcome.answers.values.reduce(0) { $0 &+ $1.missed }
      if leftOut > 0 { exchange.send(json: TapEvent(leftOut: leftOut)) }
      try? await Task.sleep(for: .milliseconds(250))
    }
  }
}

extension TapFilter {
  fileprivate init(_ query: QueryParameters) throws(AdminFailure) {
    if let status = query["status"], !Self.isStatus(status) {
      throw AdminFailure.invalid("status is a number such as 503, a class such as 5xx, or 'failed', not '\(status)'")
    }
    self.init(
      service: query["service"], caller: query["caller"], method: query["method"], path: query["path"], status: query["status"])
  }
}
