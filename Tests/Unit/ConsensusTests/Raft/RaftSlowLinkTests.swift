import Consensus
import Primitives
import Testing

/// A voter returns over a link that takes several heartbeats for each batch or chunk.
struct RaftSlowLinkTests {
  private static let missedBytes: Int = 40_000

  /// The way from n1 to n3. It keeps the order within a lane, and lets urgent messages overtake bulk ones.
  private struct SlowLink {
    var urgent: [(message: RaftMessage, bytesLeft: Int)] = []
    var bulk: [(message: RaftMessage, bytesLeft: Int)] = []
    var dataBytes: Int = 0

    mutating func send(_ message: RaftMessage) {
      if case .snapshotChunk(let chunk) = message.body { dataBytes += chunk.bytes.count }
      if case .append(_, let entries, _) = message.body {
        for entry in entries { if case .command(let bytes) = entry.payload { dataBytes += bytes.count } }
      }
      let bytes: Int = message.encoded().count
      if message.isBulk { bulk.append((message, bytes)) } else { urgent.append((message, bytes)) }
    }

    mutating func carry(_ bytes: Int) -> [RaftMessage] {
      var room: Int = bytes
      return Self.carry(&urgent, &room) + Self.carry(&bulk, &room)
    }

    private static func carry(_ lane: inout [(message: RaftMessage, bytesLeft: Int)], _ room: inout Int) -> [RaftMessage] {
      var arrived: [RaftMessage] = []
      while room > 0, !lane.isEmpty {
        let part: Int = min(room, lane[0].bytesLeft)
        room -= part
        lane[0].bytesLeft -= part
        if lane[0].bytesLeft == 0 { arrived.append(lane.removeFirst().message) }
      }
      return arrived
    }
  }

  private func benchWithAbsentVoter(isCompacted: Bool) -> RaftBench {
    var settings = RaftSettings()
    settings.appendBytesMax = 8000
    settings.inflightBytesMax = 8000
    settings.chunkBytes = 8000
    settings.trailingEntries = 0
    var bench = RaftBench(settings: settings)
    bench.elect("n1")
    bench.crash("n3")
    for _ in 0..<(Self.missedBytes / 1000) {
      bench.propose("n1", String(repeating: "x", count: 1000))
      bench.deliver()
    }
    let state = [UInt8](repeating: 1, count: Self.missedBytes)
    if isCompacted { bench.feed("n1", .compact(through: bench["n1"].commitIndex, state: state)) }
    bench.feed("n1", .peerUnreachable(name("n3")))
    bench.start(name("n3"))
    return bench
  }

  /// Runs until n3 has caught up, and returns the bytes of data that were sent to it.
  private func catchUp(_ bench: inout RaftBench, disturb: (inout RaftBench, inout SlowLink, _ step: Int) -> Void) -> Int {
    var link = SlowLink()
    for step in 0..<200 where bench["n3"].commitIndex < bench["n1"].commitIndex {
      bench.now = bench.now + bench.settings.heartbeatInterval
      bench.feed("n1", .tick)
      disturb(&bench, &link, step)
      for message in link.carry(1000) { bench.feed("n3", .received(message, from: name("n1"))) }
      while !bench.mail.isEmpty {
        let (from, to, message) = bench.mail.removeFirst()
        if from == name("n1"), to == name("n3") {
          link.send(message)
        } else {
          bench.feed(to.string, .received(message, from: from))
        }
      }
    }
    #expect(bench["n3"].commitIndex == bench["n1"].commitIndex)
    return link.dataBytes
  }

  @Test(arguments: [false, true]) func `what was missed is sent once`(isCompacted: Bool) {
    var bench = benchWithAbsentVoter(isCompacted: isCompacted)
    #expect(catchUp(&bench) { _, _, _ in } == Self.missedBytes)
  }

  @Test func `at most two batches wait on the link, and they are sent again if they vanish`() {
    var bench = benchWithAbsentVoter(isCompacted: false)
    let sent: Int = catchUp(&bench) { _, link, step in
      #expect(link.urgent.reduce(0) { $0 + $1.bytesLeft } < 18_000)
      if step == 20 { link.urgent.removeAll() }
    }
    #expect(sent > Self.missedBytes && sent <= Self.missedBytes + 16_000)
  }

  @Test func `a chunk that vanishes without a broken link is sent again, and only that one`() {
    var bench = benchWithAbsentVoter(isCompacted: true)
    let sent: Int = catchUp(&bench) { _, link, step in
      if step == 20 { link.bulk.removeAll() }
    }
    #expect(sent == Self.missedBytes + 8000)
  }

  @Test func `each of several chunks that vanish is sent again once`() {
    var bench = benchWithAbsentVoter(isCompacted: true)
    var lossCount = 0
    let sent: Int = catchUp(&bench) { _, link, step in
      guard step % 20 == 4, lossCount < 3, link.bulk.contains(where: { $0.bytesLeft > 1000 }) else { return }
      lossCount += 1
      link.bulk.removeAll()
    }
    #expect(lossCount == 3 && sent == Self.missedBytes + 3 * 8000)
  }

  /// The old link still carries the chunk when a new one takes its place.
  @Test(arguments: 3...6) func `a chunk that a question overtakes is repeated, and no later one`(replacedAt: Int) {
    var bench = benchWithAbsentVoter(isCompacted: true)
    let sent: Int = catchUp(&bench) { _, link, step in
      if step == replacedAt { link.urgent.append(link.bulk.removeLast()) }
      // Heartbeats are answered between the answers to the questions.
      for index in link.bulk.indices.dropFirst() { link.bulk[index].bytesLeft = max(link.bulk[index].bytesLeft, 300) }
    }
    #expect(sent == Self.missedBytes + 8000)
  }

  @Test func `a follower that doubts its leader meanwhile keeps the chunks that it has`() {
    var bench = benchWithAbsentVoter(isCompacted: true)
    let sent: Int = catchUp(&bench) { bench, _, step in
      guard step == 20 else { return }
      bench.feed("n3", .peerUnreachable(name("n1")))
      bench.timeout("n3")
    }
    #expect(sent == Self.missedBytes)
  }
}
