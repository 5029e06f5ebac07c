import HTTPCodec
import HTTPServer
import Inspection
import MeshActors
import Primitives
import Telemetry
import Traffic

/// `explain` for what has been, and `tap`.
extension AdminRoutes {
  /// - Parameter query: `id` of the request, or of its trace.
  func pastRequest(_ query: QueryParameters) async throws -> PastRequestAnswer {
    guard let id = query["id"], !id.isEmpty else { throw AdminFailure(code: .invalid, message: "say which request: id=ID") }
    let (story, missing) = await RequestSearch(node).story(of: id)
    guard !story.hops.isEmpty else {
      let gaps = missing.map { "; \($0.name) did not answer: \($0.problem)" }.joined()
      throw AdminFailure(
        code: .notFound,
        message:
          "no node has kept a request \(id): they keep those that failed or were slow, and some others, for minutes\(gaps)")
    }
    return PastRequestAnswer(
      id: id, text: story.text(of: id), cause: RequestCause(of: story), hops: story.hops, missing: missing)
  }

  /// - Parameter query: `service`, and `all=true` for those that have not failed, too.
  func latestRequests(_ query: QueryParameters) async throws -> LatestRequestsAnswer {
    let question = PastRequestQuestion(
      service: query["service"], isFailed: query["all"] != "true", limit: PastRequestLimits.listedMax)
    let (seen, missing) = await RequestSearch(node).latest(question)
    return LatestRequestsAnswer(
      requests: seen.oneForEachCall.prefix(PastRequestLimits.listedMax).map(RequestLine.init), missing: missing)
  }

  /// Sends requests of all nodes as they pass, until the client leaves.
  func tap(_ request: HTTPRequest, _ exchange: HTTPExchange) async throws {
    let question = TapQuestion(number: .random(in: .min ... .max), filter: try TapFilter(QueryParameters(request.query)))
    let (opened, open) = AsyncStream.makeStream(of: Void.self)
    let watcher = Task {
      // Events follow the head of the answer.
      for await _ in opened {}
      await send(question, to: exchange)
      exchange.end()
    }
    exchange.openStream { watcher.cancel() }
    open.finish()
  }

  private func send(_ question: TapQuestion, to exchange: HTTPExchange) async {
    let fanOut = ProxyFanOut(cluster: node.cluster, system: node.system)
    var known: [MissingNode] = []
    while !Task.isCancelled {
      let outcome = await fanOut.ask(within: .seconds(1), unless: "its version tells no requests") {
        try await $0.tap(question)
      }
      let missing = RequestSearch.list(outcome.missing)
      for node in missing where !known.contains(node) { Self.send(TapEvent(missing: node), to: exchange) }
      known = missing
      let seen = outcome.answers.flatMap { node, report in report.requests.map { SeenRequest($0, on: node.string) } }
      for one in seen.sorted(by: { $0.request.ended < $1.request.ended }) {
        Self.send(TapEvent(request: RequestLine(one)), to: exchange)
      }
      let leftOut = outcome.answers.values.reduce(0) { $0 &+ $1.missed }
      if leftOut > 0 { Self.send(TapEvent(leftOut: leftOut), to: exchange) }
      try? await Task.sleep(for: .milliseconds(250))
    }
  }

  private static func send(_ event: TapEvent, to exchange: HTTPExchange) {
    if let line = try? Self.line(event) { exchange.send(line) }
  }
}

extension TapFilter {
  fileprivate init(_ query: QueryParameters) throws(AdminFailure) {
    if let status = query["status"], !Self.isStatus(status) {
      throw AdminFailure(
        code: .invalid, message: "status is a number such as 503, a class such as 5xx, or 'failed', not '\(status)'")
    }
    self.init(
      service: query["service"], caller: query["caller"], method: query["method"], path: query["path"], status: query["status"])
  }
}

/// Asks all nodes for requests that have been.
struct RequestSearch {
  private let fanOut: ProxyFanOut

  init(_ node: NodeRuntime) { fanOut = ProxyFanOut(cluster: node.cluster, system: node.system) }

  func story(of id: String) async -> (RequestStory, missing: [MissingNode]) {
    let (seen, missing) = await latest(PastRequestQuestion(id: id, limit: PastRequestLimits.toldOfOneMax))
    return (RequestStory(seen), missing)
  }

  /// The newest first.
  func latest(_ question: PastRequestQuestion) async -> ([SeenRequest], missing: [MissingNode]) {
    let outcome = await fanOut.ask(within: .seconds(5), unless: "its version keeps no requests") {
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
    var time: [UInt8] = []
    UTCTime.append(milliseconds: request.began / 1000, to: &time)
    self.init(
      node: seen.node, time: String(decoding: time, as: UTF8.self), id: request.id, protocol: request.protocol,
      caller: request.source, service: request.service, workload: request.workload, host: request.host, method: request.method,
      path: request.path, status: request.status, grpcStatus: request.grpcStatus, flags: request.flags, detail: request.details,
      milliseconds: Double(request.duration) / 1000, requestBytes: request.requestBytes, responseBytes: request.responseBytes)
  }
}
