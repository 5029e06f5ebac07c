/// Shares out the connections of a small server among the sources that they come from, so that none can keep the others out.
///
/// Room is made by closing: refusing newcomers would leave the server to whoever came first and says nothing.
struct ConnectionShares<Source: Hashable, ID: Hashable> {
  enum Admission: Equatable {
    case granted
    /// Granted once this connection is closed.
    case replacing(ID)
    case refused
  }

  /// Oldest first.
  private struct Share {
    /// Without a whole request so far.
    var waiting: [(id: ID, serial: UInt64)] = []
    var served: [ID] = []

    var count: Int { waiting.count + served.count }
    /// Among equal shares, the one with the oldest waiting connection gives way.
    var rank: (Int, UInt64) { (count, .max - (waiting.first?.serial ?? .max)) }
  }

  let connectionsMax: Int
  let waitingPerSourceMax: Int
  /// Connections of one source, waiting or served.
  var perSourceMax = Int.max
  /// Whether a source with more than its share loses connections that are being answered, such as watches.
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
    let own = shares[source] ?? Share()
    if own.waiting.count >= waitingPerSourceMax, let oldest = own.waiting.first { return .replacing(oldest.id) }
    if own.count >= perSourceMax { return own.waiting.first.map { .replacing($0.id) } ?? .refused }
    guard sources.count >= connectionsMax, let largest = shares.values.max(by: { $0.rank < $1.rank }) else { return .granted }
    if let oldest = largest.waiting.first { return .replacing(oldest.id) }
    if endsServed, largest.count > own.count + 1, let newest = largest.served.last { return .replacing(newest) }
    return own.waiting.first.map { .replacing($0.id) } ?? .refused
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
