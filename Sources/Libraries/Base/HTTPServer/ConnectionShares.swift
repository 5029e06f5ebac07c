/// Divides a server's connection limit fairly among client sources, so that no source can starve the others.
///
/// A full server closes an existing connection to admit a new one. Otherwise idle clients that came first could block it.
struct ConnectionShares<Source: Hashable, ID: Hashable> {
  enum Admission: Equatable {
    case granted
    /// The new connection is admitted after the given one is closed.
    case replacing(ID)
    case refused
  }

  /// The connections of one source, oldest first.
  private struct Share {
    /// The connections that have not yet sent a complete request.
    var waiting: [(id: ID, serial: UInt64)] = []
    var served: [ID] = []

    var count: Int { waiting.count + served.count }
    /// The share with the highest rank loses a connection first: the largest, and among equally large ones, the one with the
    /// oldest waiting connection.
    var rank: (Int, UInt64) { (count, .max - (waiting.first?.serial ?? .max)) }
  }

  let connectionsMax: Int
  let waitingPerSourceMax: Int
  /// Connections of one source, waiting or served.
  var perSourceMax = Int.max
  /// Whether a source over its fair share may also lose connections with an active response, such as watches.
  let endsServed: Bool
  private var shares: [Source: Share] = [:]
  private var sources: [ID: Source] = [:]
  private var serial: UInt64 = 0

  init(connectionsMax: Int, waitingPerSourceMax: Int, endsServed: Bool) {
    self.connectionsMax = connectionsMax
    self.waitingPerSourceMax = waitingPerSourceMax
    self.endsServed = endsServed
  }

  func admission(from source: Source) -> Admission {
    let share = shares[source] ?? Share()
    // A source at one of its own limits can replace only its own oldest waiting connection.
    if share.waiting.count >= waitingPerSourceMax, let oldest = share.waiting.first { return .replacing(oldest.id) }
    if share.count >= perSourceMax { return share.waiting.first.map { .replacing($0.id) } ?? .refused }
    guard sources.count >= connectionsMax, let largest = shares.values.max(by: { $0.rank < $1.rank }) else { return .granted }
    // The server is full, so the largest share gives way. It loses a served connection only if that makes the shares more even.
    if let oldest = largest.waiting.first { return .replacing(oldest.id) }
    if endsServed, largest.count > share.count + 1, let newest = largest.served.last { return .replacing(newest) }
    return share.waiting.first.map { .replacing($0.id) } ?? .refused
  }

  mutating func add(_ id: ID, from source: Source) {
    serial += 1
    sources[id] = source
    shares[source, default: Share()].waiting.append((id, serial))
  }

  mutating func noteRequest(on id: ID) {
    guard let source = sources[id] else { return }
    shares[source]?.waiting.removeAll { $0.id == id }
    shares[source]?.served.append(id)
  }

  mutating func remove(_ id: ID) {
    guard let source = sources.removeValue(forKey: id) else { return }
    shares[source]?.waiting.removeAll { $0.id == id }
    shares[source]?.served.removeAll { $0 == id }
    if shares[source]?.count == 0 { shares[source] = nil }
  }
}
