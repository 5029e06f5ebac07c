import Primitives

/// The calls of a release's two versions, for each service that calls them and each that they call.
///
/// A difference here holds a release and never takes it back: among many peers, one often differs by chance.
public struct ReleasePeers: Hashable, Sendable, Codable {
  public enum Direction: UInt8, Sendable, Codable, CaseIterable {
    /// The peer is a client of the service being released.
    case inbound
    case outbound
  }

  private struct Peer: Hashable, Sendable, Codable {
    let direction: Direction
    /// `namespace/name`, or a host.
    let name: String
    var candidate = AnswerCounts()
    var baseline = AnswerCounts()

    /// The counts to compare with. For a service that only the new version calls, only failures count as regressions.
    var expected: AnswerCounts { direction == .outbound && baseline.total == 0 ? candidate.withoutFailures : baseline }

    var isWorse: Bool { Regression.allCases.contains { $0.isLarge(candidate, beside: expected) } }
  }

  /// The most peers tracked separately per direction, so that a node's 15 minutes of history fit into one remote call.
  private static let peersMax: Int = 48
  /// A suspected regression is cleared after this many normal calls, which would nearly always reveal one at the tolerance.
  private static let recoveryCalls: UInt64 = 100
  /// The maximum length of a DNS name. The limit is needed because clients choose the hosts that they call.
  private static let nameBytesMax: Int = 253

  /// Sorted, so that the order of the nodes' answers does not matter.
  private var peers: [Peer] = []

  public init() {}

  var count: Int { peers.count }
  var areAnyWorse: Bool { peers.contains(where: \.isWorse) }

  /// The services that both versions call, so that a fault there can be told from one of the new version.
  var sharedServices: Set<String> {
    Set(peers.filter { $0.direction == .outbound && $0.baseline.total > 0 }.map(\.name))
  }

  public mutating func add(
    _ direction: Direction, _ name: String, candidate: AnswerCounts = AnswerCounts(), baseline: AnswerCounts = AnswerCounts()
  ) {
    let index = peers.firstIndex { ($0.direction.rawValue, $0.name) >= (direction.rawValue, name) } ?? peers.count
    if index == peers.count || (peers[index].direction, peers[index].name) != (direction, name) {
      guard name.utf8.count <= Self.nameBytesMax, peers.count(where: { $0.direction == direction }) < Self.peersMax else {
        return
      }
      peers.insert(Peer(direction: direction, name: name), at: index)
    }
    peers[index].candidate.add(candidate)
    peers[index].baseline.add(baseline)
  }

  mutating func add(_ other: ReleasePeers) {
    for peer in other.peers { add(peer.direction, peer.name, candidate: peer.candidate, baseline: peer.baseline) }
  }

  /// Forgets a peer's earlier calls if its calls in `latest` are numerous and no worse than the baseline, as after a cold cache has
  /// warmed up. Every peer with enough calls is then removed from `latest`, so that its counting starts again.
  mutating func forgetRecovered(by latest: inout ReleasePeers) {
    for peer in latest.peers where peer.candidate.total >= Self.recoveryCalls {
      guard !peer.isWorse, let index = peers.firstIndex(where: { $0.direction == peer.direction && $0.name == peer.name })
      else {
        continue
      }
      peers[index] = peer
    }
    latest.peers.removeAll { $0.candidate.total >= Self.recoveryCalls }
  }

  /// The first peer whose calls are worse with the new version.
  func objection(_ plan: ReleasePlan, _ place: String, _ otherPlace: String) -> String? {
    let allowed = max(Regression.tolerance, plan.failureLimit)
    for peer in peers {
      // A slow minority may be a warm-up here. The latency of a version's outbound calls is not compared.
      let isMostlySlow: Bool = peer.direction == .inbound && peer.candidate.isTwiceAsSlow(as: peer.expected)
      let kinds: [Regression] = [.errors, .lostSuccesses] + (isMostlySlow ? [.slowness] : [])
      for kind in kinds where plan.compares(kind) && kind.isLikely(peer.candidate, beside: peer.expected, allowing: allowed) {
        let counts = kind.sentence(peer.candidate, place, beside: peer.baseline, otherPlace)
        return "calls \(peer.direction == .inbound ? "from" : "to") \(peer.name): \(counts)"
      }
    }
    return nil
  }

  /// The peers that only the old version has had calls with.
  func untried(_ direction: Direction) -> [String] {
    peers.filter { $0.direction == direction && $0.candidate.total == 0 && $0.baseline.successes > 0 }.map(\.name)
  }

  /// The services that the new version calls at least twice as often for each request, at a weight in percent.
  func amplified(at weight: Int) -> [(name: String, factor: Int)] {
    peers.filter { $0.direction == .outbound && $0.candidate.total >= Self.recoveryCalls && $0.baseline.total > 0 }.compactMap {
      let factor = Double($0.candidate.total) * Double(100 - weight) / Double($0.baseline.total) / Double(max(1, weight))
      return factor >= 2 ? ($0.name, Int(min(factor, 1e6).rounded())) : nil
    }
  }

  func encode(to writer: inout ByteWriter) {
    writer.count(peers.count)
    for peer in peers {
      writer.uint8(peer.direction.rawValue)
      writer.string(peer.name)
      for side in [peer.candidate, peer.baseline] {
        writer.varint(side.failures)
        side.encode(to: &writer)
      }
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    for _ in 0..<(try reader.count(max: reader.remaining)) {
      let direction = Direction(rawValue: try reader.uint8())
      let name = try reader.string(max: reader.remaining)
      var sides: [AnswerCounts] = []
      for _ in 0..<2 {
        let failures = try reader.varint()
        sides.append(try AnswerCounts(from: &reader, failures: failures))
      }
      if let direction { add(direction, name, candidate: sides[0], baseline: sides[1]) }
    }
  }
}
