import AdminProtocol
import Cluster
import FeatureSupport
import Inspection
import MeshActors
import Primitives
import Telemetry
import Traffic

/// Queries all nodes for past requests.
struct RequestSearch {
  let fanOut: ProxyFanOut
  let clock: WallClock

  /// - Parameter query: `id` of the request, or of its trace.
  func pastRequest(_ query: QueryParameters) async throws -> PastRequestAnswer {
    guard let id = query["id"], !id.isEmpty else { throw AdminFailure.invalid("say which request: id=ID") }
    let (requestTree, missing) = await self.requestTree(of: id)
    guard !requestTree.hops.isEmpty else {
      let gaps = missing.map { "; \($0.name) did not answer: \($0.problem)" }.joined()
      throw AdminFailure(
        code: .notFound,
        message:
          "no node has kept a request \(id): they keep those that failed or were slow, and some others, for minutes\(gaps)")
    }
    return PastRequestAnswer(
      id: id, text: requestTree.text(of: id), cause: RequestCause(of: requestTree), hops: requestTree.hops, missing: missing)
  }

  /// - Parameter query: `service` selects a service. Only failed requests are listed, unless `all=true`.
  func latestRequests(_ query: QueryParameters) async throws -> LatestRequestsAnswer {
    let question = PastRequestQuestion(
      service: query["service"], isFailed: query["all"] != "true", limit: PastRequestLimits.listedMax)
    async let refused = refusals(of: question.service)
    let (seen, missing) = await self.latest(question)
    return LatestRequestsAnswer(
      requests: seen.oneForEachCall.prefix(PastRequestLimits.listedMax).map(RequestLine.init), missing: missing,
      refusals: await refused)
  }

  private func refusals(of service: String?) async -> [RefusalInfo] {
    let outcome = await fanOut.ask(within: .seconds(5)) { proxy in
      var question = TrafficQuestion()
      question.refusals = true
      return try await proxy.traffic(question).refusals ?? []
    }
    let wanted = outcome.answers.values.joined().filter {
      service == nil || service == $0.call.service.id || service == $0.call.service.name
    }
    return RecentRefusal.merged(wanted).map { RefusalInfo($0, at: clock.milliseconds()) }
  }

  func requestTree(of id: String) async -> (RequestTree, missing: [MissingNode]) {
    let (seen, missing) = await latest(PastRequestQuestion(id: id, limit: PastRequestLimits.toldOfOneMax))
    return (RequestTree(seen), missing)
  }

  /// The newest first.
  func latest(_ question: PastRequestQuestion) async -> ([SeenRequest], missing: [MissingNode]) {
    let outcome = await fanOut.ask(within: .seconds(5)) {
      try await $0.pastRequests(question)
    }
    let seen = outcome.answers.flatMap { node, report in report.requests.map { SeenRequest($0, on: node.string) } }
    return (seen.sorted { $0.request.began > $1.request.began }, Self.list(outcome.missing))
  }

  static func list(_ missing: [NodeName: String]) -> [MissingNode] {
    missing.map { MissingNode(name: $0.string, problem: $1) }.sorted { $0.name < $1.name }
  }
}

extension RequestLine {
  init(_ seen: SeenRequest) {
    let request = seen.request
    self.init(
      node: seen.node, time: UTCTime.preciseText(milliseconds: request.began / 1000), id: request.id,
      protocol: request.protocol,
      caller: request.source, service: request.service, workload: request.workload, host: request.host, method: request.method,
      path: request.path, status: request.status, grpcStatus: request.grpcStatus, flags: request.flags, detail: request.details,
      milliseconds: Double(request.duration) / 1000, requestBytes: request.requestBytes, responseBytes: request.responseBytes)
  }
}
