import Primitives

/// The latest requests that a worker has kept. Failed ones are not pushed out by others.
public struct PastRequestStore: Sendable {
  private var failed = PastRequestRing()
  private var others = PastRequestRing()

  public init() {}

  /// - Parameter workers: share the node's limits.
  public mutating func add(_ request: PastRequest, workers: Int) {
    if request.interest == .failed { failed.add(request) } else { others.add(request) }
    failed.trim(to: PastRequestLimits.failedBytesMax / max(1, workers))
    others.trim(to: PastRequestLimits.bytesMax / max(1, workers) - failed.bytes)
  }

  public func latest(_ question: PastRequestQuestion) -> [PastRequest] {
    failed.latest(question) + (question.isFailed ? [] : others.latest(question))
  }
}

/// Requests in the order of their ends: the oldest make room.
private struct PastRequestRing: Sendable {
  /// Boxed: the array has up to four times as many places as there are requests.
  private var requests: [Shared<PastRequest>?] = []
  /// Hashes of their ids and traces: a look for one of thousands stays short.
  private var keys: [(id: Int, trace: Int)] = []
  private var first = 0
  private(set) var bytes = 0

  mutating func add(_ request: PastRequest) {
    requests.append(Shared(request))
    keys.append((request.id.hashValue, request.trace.hashValue))
    bytes += request.cost
  }

  mutating func trim(to bytesMax: Int) {
    while bytes > bytesMax, first < requests.count - 1 {
      bytes -= requests[first]?.value.cost ?? 0
      requests[first] = nil
      first += 1
    }
    // Seldom, so that a request costs the same however many there are.
    if first > 64, first > requests.count / 2 {
      requests.removeFirst(first)
      keys.removeFirst(first)
      first = 0
    }
  }

  /// The newest first.
  func latest(_ question: PastRequestQuestion) -> [PastRequest] {
    var found: [PastRequest] = []
    let id = question.id.map { ($0.hashValue, Optional($0).hashValue) }
    let oldest = id == nil ? max(first, requests.count - PastRequestLimits.searchedMax) : first
    for index in stride(from: requests.count - 1, through: oldest, by: -1) {
      if let id, keys[index].id != id.0, keys[index].trace != id.1 { continue }
      guard let request = requests[index]?.value, question.fits(request) else { continue }
      found.append(request)
      if found.count == question.limit { break }
    }
    return found
  }
}

/// Which requests to tell.
public struct PastRequestQuestion: Hashable, Sendable, Codable {
  /// `x-request-id`, or the id of a trace.
  public var id: String?
  /// As `namespace/name`, or the name alone; a gateway by its workload.
  public var service: String?
  public var isFailed: Bool
  /// Only those that took much longer than usual; nil: others, too.
  public var isSlow: Bool?
  public var limit: Int

  public init(id: String? = nil, service: String? = nil, isFailed: Bool = false, isSlow: Bool? = nil, limit: Int) {
    self.id = id
    self.service = service
    self.isFailed = isFailed
    self.isSlow = isSlow
    self.limit = limit
  }

  fileprivate func fits(_ request: PastRequest) -> Bool {
    if let id, request.id != id, request.trace != id { return false }
    if isFailed, request.interest != .failed { return false }
    if isSlow == true, request.interest != .slow { return false }
    guard let service else { return true }
    return TapFilter.names(service, request.service) || request.side == .gateway && TapFilter.names(service, request.source)
  }
}

/// What a node has kept.
public struct PastRequestReport: Hashable, Sendable, Codable {
  public var requests: [PastRequest]

  /// Those of all workers, the newest first.
  public init(_ parts: [[PastRequest]], limit: Int) {
    requests = Array(parts.joined().sorted { $0.began > $1.began }.prefix(limit))
  }
}
