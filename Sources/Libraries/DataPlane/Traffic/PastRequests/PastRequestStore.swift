import Primitives

/// The latest requests that a worker has kept. Failed ones are not pushed out by others.
public struct PastRequestStore: Sendable {
  private var failed = PastRequestRing()
  private var others = PastRequestRing()

  public init() {}

  /// - Parameter workers: the number of workers among which the node's limits are divided.
  public mutating func add(_ request: PastRequest, workers: Int) {
    if request.interest == .failed { failed.add(request) } else { others.add(request) }
    failed.trim(to: PastRequestLimits.failedBytesMax / max(1, workers))
    others.trim(to: PastRequestLimits.bytesMax / max(1, workers) - failed.bytes)
  }

  public func latest(_ question: PastRequestQuestion) -> [PastRequest] {
    failed.latest(question) + (question.isFailed ? [] : others.latest(question))
  }

  /// The latest requests to these services that failed or were slow.
  ///
  /// - Parameter microseconds: a time since 1970. Requests that ended earlier are left out.
  public func sample(of services: Set<String>, since microseconds: UInt64) -> [SampledRequest] {
    failed.sample(of: services, since: microseconds) + others.sample(of: services, since: microseconds)
  }

  public func outlines(of ids: Set<String>) -> [PastRequest] { failed.outlines(of: ids) + others.outlines(of: ids) }
}

/// A queue of requests in order of completion, which evicts the oldest.
private struct PastRequestRing: Sendable {
  /// The requests are boxed because the array has up to four times as many slots as requests.
  private var requests: [Shared<PastRequest>?] = []
  /// Hashes of the request and trace IDs, which keep a search among thousands fast.
  private var keys: [(id: Int, trace: Int)] = []
  /// The index of the oldest request. The slots before it are empty.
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
    // Compact only rarely, so that the amortised cost of a request is constant.
    if first > 64, first > requests.count / 2 {
      requests.removeFirst(first)
      keys.removeFirst(first)
      first = 0
    }
  }

  /// The newest first.
  func latest(_ question: PastRequestQuestion) -> [PastRequest] {
    var found: [PastRequest] = []
    // The wanted ID may be a request's or a trace's. `trace` is optional, and so hashes differently.
    let hashes = question.id.map { (id: $0.hashValue, trace: Optional($0).hashValue) }
    let oldest = hashes == nil ? max(first, requests.count - PastRequestLimits.searchedMax) : first
    for index in stride(from: requests.count - 1, through: oldest, by: -1) {
      if let hashes, keys[index].id != hashes.id, keys[index].trace != hashes.trace { continue }
      guard let request = requests[index]?.value, question.fits(request) else { continue }
      found.append(request)
      if found.count == question.limit { break }
    }
    return found
  }

  func sample(of services: Set<String>, since microseconds: UInt64) -> [SampledRequest] {
    var found: [SampledRequest.Class: [SampledRequest]] = [:]
    for kept in requests[first...].suffix(PastRequestLimits.searchedMax).reversed() {
      guard let request = kept?.value, request.ended >= microseconds else { break }
      guard services.contains(request.service), let sampled = SampledRequest(request) else { continue }
      if found[sampled.kind, default: []].count < SampledRequest.eachMax { found[sampled.kind, default: []].append(sampled) }
    }
    return Array(found.values.joined())
  }

  /// The newest first. A client may send one id with all its requests, so the records of each id are limited.
  func outlines(of ids: Set<String>) -> [PastRequest] {
    var room: [Int: Int] = Dictionary(ids.map { ($0.hashValue, PastRequestLimits.outlinesOfOneMax) }) { first, _ in first }
    var found: [PastRequest] = []
    for index in (first..<requests.count).reversed() {
      guard let left = room[keys[index].id], left > 0, let request = requests[index]?.value else { continue }
      room[keys[index].id] = left - 1
      found.append(request.outline)
    }
    return found
  }
}

/// A query for past requests.
public struct PastRequestQuestion: Hashable, Sendable, Codable {
  /// `x-request-id`, or the id of a trace.
  public var id: String?
  /// The service, as `namespace/name` or just the name. For a gateway, this is its workload's name.
  public var service: String?
  public var isFailed: Bool
  /// If true, selects only requests that were much slower than average.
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
    return TapFilter.names(service, request.service) || (request.side == .gateway && TapFilter.names(service, request.source))
  }
}

/// The retained requests that a node returns for a query.
public struct PastRequestReport: Hashable, Sendable, Codable {
  public var requests: [PastRequest]

  /// Merges the requests of all workers, newest first.
  public init(_ parts: [[PastRequest]], limit: Int) {
    requests = Array(parts.joined().sorted { $0.began > $1.began }.prefix(limit))
  }
}
