import Primitives

/// The calls of a release's two versions, for each service that calls them and each that they call.
///
/// A difference here holds a release and never takes it back: among many peers, one often differs by chance.
public struct ReleasePeers: Hashable, Sendable, Codable {
  public enum Direction: UInt8, Sendable, Codable, CaseIterable {
    /// The peer calls the versions.
    case inbound
    case outbound
  }

  private struct Peer: Hashable, Sendable, Codable {
    let direction: Direction
    /// `namespace/name`, or a host.
    let name: String
    var candidate: AnswerCounts = .init()
    var baseline: AnswerCounts = .init()

    /// At a service that only the new version calls, nothing but failures can be held against it.
    var expected: AnswerCounts { direction == .outbound && baseline.total == 0 ? candidate.withoutFailures : baseline }
  }

  /// In each direction, so that a node's 15 minutes of steps fit into one remote call. Further peers are not told apart.
  private static let peersMax: Int = 48
  /// So many calls of the new version that are no worse end a doubt. Harm at the tolerance would nearly always show in them.
  private static let recoveryCalls: UInt64 = 100
  /// Of a DNS name. A client may choose the host that it calls.
  private static let nameBytesMax: Int = 253

  /// Sorted, so that the order of the nodes' answers does not matter.
  private var peers: [Peer] = []

  public init() {}

  var count: Int { peers.count }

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

  /// Takes the peers with enough calls out of `latest`. Where those were no worse, they replace the sums: a cold cache has warmed up.
  mutating func forgetRecovered(by latest: inout ReleasePeers) {
    for peer in latest.peers where peer.candidate.total >= Self.recoveryCalls {
      let isWorse = Regression.allCases.contains { $0.isLarge(peer.candidate, beside: peer.expected) }
      guard !isWorse, let index = peers.firstIndex(where: { $0.direction == peer.direction && $0.name == peer.name }) else {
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
      // In these sums a slow start would pass for a slow tail. How long its own calls take is a version's affair.
      let kinds: [Regression] = [.errors, .lostSuccesses] + (peer.direction == .inbound ? [.slowness] : [])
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
