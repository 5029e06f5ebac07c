import AdminProtocol
import Inspection
import Traffic

/// Shows past requests.
struct RequestsPanel {
  let requestSearch: RequestSearch

  /// Everything that the mesh knows of one request; nil where no node has kept it.
  func request(id: String) async -> DashboardRequest? {
    let (requestTree, missing) = await requestSearch.requestTree(of: id)
    return DashboardRequest(requestTree, id: id, missing: missing.map { "\($0.name): \($0.problem)" })
  }

  /// Lists a service's latest failed or refused requests, followed by its latest slow ones. Each group has the newest first.
  ///
  /// - Parameter service: the `namespace/name` of a service, or of a gateway's workload.
  func failures(of service: String) async -> [DashboardFailure] {
    // A 4xx from the application is the client's own error, not a failure of the service. A status of 0 means no response.
    async let failed = latest(PastRequestQuestion(service: service, isFailed: true, limit: 4 * Self.failuresShown)) {
      $0.status >= 500 || $0.status == 0 || !$0.isAnsweredBehind
    }
    async let slow = latest(PastRequestQuestion(service: service, isSlow: true, limit: Self.failuresShown)) { _ in true }
    return await failed + slow
  }

  private func latest(
    _ question: PastRequestQuestion, _ isWanted: @Sendable (PastRequest) -> Bool
  ) async -> [DashboardFailure] {
    var seenIDs: Set<String> = []
    let requests = await requestSearch.latest(question).0.map(\.request).filter { request in
      isWanted(request) && !request.id.isEmpty && seenIDs.insert(request.id).inserted
    }
    return requests.prefix(Self.failuresShown).map(DashboardFailure.init)
  }

  /// `explain --latest` shows more failures.
  private static let failuresShown = 5
}

/// One of the latest failures or slow requests of a service.
struct DashboardFailure: Codable, Sendable, Hashable {
  var id: String
  /// Milliseconds since 1970.
  var time: UInt64
  var method: String
  var path: String
  var status: UInt16
  /// Milliseconds.
  var took: Double

  init(_ request: PastRequest) {
    id = request.id
    time = request.began / 1000
    method = request.method
    path = request.path
    status = request.status
    took = Double(request.duration) / 1000
  }
}

/// The timeline of a past request.
struct DashboardRequest: Codable, Sendable, Hashable {
  struct Hop: Codable, Sendable, Hashable {
    var from: String
    var to: String
    /// `namespace/name` of the service.
    var service: String
    var node: String
    /// The start time, in milliseconds after the first call began.
    var start: Double
    var took: Double
    var status: UInt16
    /// The reason for the failure; empty on success.
    var detail: String
    var route: String
    var workload: String
    var depth: Int
  }

  var id: String
  var time: UInt64
  var method: String
  var path: String
  var revision: UInt64
  var status: UInt16
  var hops: [Hop]
  /// Why it failed, and what to do next.
  var cause: String?
  var next: String?
  /// Nodes that have not answered, each with the reason.
  var missing: [String]

  init?(_ requestTree: RequestTree, id: String, missing: [String]) {
    guard let first = requestTree.hops.first?.request else { return nil }
    self.id = id
    time = first.began / 1000
    method = first.method
    path = first.path
    revision = first.revision
    status = first.status
    let cause = RequestCause(of: requestTree)
    self.cause = cause?.sentence
    next = cause?.next
    self.missing = missing
    hops = requestTree.hops.enumerated().map { index, hop in
      let isDeciding = index == cause?.hop
      let request = hop.request
      let flags = request.flags == "-" ? "" : request.flags
      let detail = isDeciding ? (cause?.sentence ?? "") : flags
      return Hop(
        from: Self.short(request.source), to: Self.short(request.service.isEmpty ? request.host : request.service),
        service: request.service, node: hop.targetNode, start: Double(hop.start) / 1000, took: Double(request.duration) / 1000,
        status: request.status, detail: detail,
        route: request.routing?.rules.last { $0.isDeciding }?.name ?? "default", workload: Self.short(hop.target),
        depth: hop.depth)
    }
  }

  private static func short(_ name: String) -> String { String(name.split(separator: "/").last ?? "") }
}
