import Primitives

/// Names a request that failed or was slow, so that all nodes can be asked for the calls that it caused.
public struct SampledRequest: Hashable, Sendable, Codable {
  /// Requests to one service that ended alike. Each such class is sampled apart, or a crawler's 404s would crowd out the 500s.
  public struct Class: Hashable, Sendable, Codable {
    /// `namespace/name`
    public let service: String
    /// Nil for a slow request that has not failed.
    public let status: UInt16?
  }

  /// The most requests of one class. So many are unlikely to all end at the same one of two replicas by chance.
  public static let eachMax: Int = 6
  /// A problem clears a minute after its last bad call, so older requests are of no use.
  public static let ageMillisecondsMax: UInt64 = 60_000

  public let id: String
  public let kind: Class
  /// Microseconds since 1970.
  public let ended: UInt64

  /// Nil for a request that went well, and for the server's record of a call that its caller's node has too.
  init?(_ request: PastRequest) {
    let isAlsoAtCaller: Bool = request.side == .workload && !request.source.isEmpty
    guard request.interest != .sampled, !isAlsoAtCaller else { return nil }
    id = request.id
    kind = Class(service: request.service, status: request.interest == .slow ? nil : request.status)
    ended = request.ended
  }
}

extension [SampledRequest] {
  /// The latest requests of each class. Where not all fit, each class keeps its newest.
  public func latest(atMost limit: Int) -> [SampledRequest] {
    let ranked = Dictionary(grouping: self, by: \.kind).values.flatMap { requests in
      requests.sorted { $0.ended > $1.ended }.prefix(SampledRequest.eachMax).enumerated()
    }
    // The newest request of every class comes first, then the second newest of every class, and so on.
    let byRank = ranked.sorted { a, b in a.offset != b.offset ? a.offset < b.offset : a.element.ended > b.element.ended }
    return byRank.prefix(limit).map(\.element)
  }
}

extension PastRequest {
  /// The record without what only `explain` prints.
  var outline: PastRequest {
    var request: PastRequest = self
    request.access = nil
    request.trace = nil
    request.routing?.rules = []
    request.routing?.choice = ""
    return request
  }
}
