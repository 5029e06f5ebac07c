import Primitives
import Protobuf
import Telemetry
import Testing

/// What is sent to a receiver when, and what becomes of its answers.
@Suite struct ExportQueueTests {
  private static func batch(_ number: UInt8, count: Int = 10) -> ExportQueue.Batch {
    ExportQueue.Batch(Array(repeating: number, count: 100), count: count)
  }

  @Test func `the oldest goes first, and is dropped first`() {
    var queue = ExportQueue()
    for number in 1...3 { queue.add(Self.batch(UInt8(number))) }
    #expect(queue.byteCount == 300)
    let isDropped = queue.dropOldest()
    #expect(isDropped && queue.counts.dropped == 10 && queue.byteCount == 200)
    let next = queue.next(at: .zero)
    #expect(next?.bytes.first == 2)
    #expect(!queue.isEmpty)
  }

  @Test func `a receiver that takes nothing is left alone for longer and longer, and loses nothing that has room`() throws {
    var queue = ExportQueue()
    var random = SeededGenerator(seed: 3)
    var now = Instant.zero + .seconds(10)
    for number in 1...3 { queue.add(Self.batch(UInt8(number))) }
    var pauses: [Duration] = []
    for _ in 0..<8 {
      let next = queue.next(at: now)
      let batch = try #require(next)
      #expect(batch.bytes.first == 1)
      queue.ended(batch, .later(after: nil), at: now, random: &random)
      let other = queue.next(at: now)
      #expect(queue.isFailing && other == nil)
      let retry = try #require(queue.retriesAt)
      pauses.append(retry - now)
      now = retry
    }
    #expect(pauses[0] <= .seconds(1) && pauses[7] > .seconds(14) && pauses[7] <= .seconds(30))
    let last = queue.next(at: now)
    let batch = try #require(last)
    // One at a time, until it takes something.
    var others = [queue.next(at: now)]
    #expect(others == [nil])
    queue.ended(batch, .taken(rejected: 3), at: now, random: &random)
    others = [queue.next(at: now), queue.next(at: now)]
    #expect(!queue.isFailing && !others.contains(nil))
    #expect(queue.counts.sent == 7 && queue.counts.refused == 3 && queue.counts.dropped == 0)
  }

  @Test func `a receiver may say when it can be asked again`() throws {
    var queue = ExportQueue()
    var random = SeededGenerator(seed: 3)
    queue.add(Self.batch(1))
    let batch = queue.next(at: .zero)
    queue.ended(try #require(batch), .later(after: .seconds(90)), at: .zero, random: &random)
    #expect(queue.retriesAt == .zero + .seconds(90))
    queue.retryNow()
    let again = queue.next(at: .zero)
    #expect(again == batch)
  }

  // MARK: Answers

  @Test func `answers by HTTP`() {
    func verdict(_ status: Int, _ retryAfter: String? = nil, body: [UInt8] = []) -> ExportVerdict {
      ExportVerdict(httpStatus: status, retryAfter: retryAfter.map { Array($0.utf8) }, body: body)
    }
    #expect(verdict(200) == .taken(rejected: 0) && verdict(202) == .taken(rejected: 0))
    #expect(verdict(503, "7") == .later(after: .seconds(7)) && verdict(429, "Fri, 1 Jan 2027") == .later(after: nil))
    #expect([502, 504].allSatisfy { verdict($0) == .later(after: nil) })
    #expect([400, 404, 413, 500, 501].allSatisfy { verdict($0) == .refused })
    var answer = ProtobufWriter()
    answer.write(1) { $0.write(1, 4) }
    #expect(verdict(200, body: answer.bytes) == .taken(rejected: 4))
    #expect(verdict(200, body: [0xFF, 0xFF]) == .taken(rejected: 0))
  }

  @Test func `answers by gRPC: one that is exhausted is asked again only where it says that it recovers`() {
    func verdict(_ status: UInt8, _ details: String? = nil) -> ExportVerdict {
      ExportVerdict(grpcStatus: status, details: details.map { Array($0.utf8) }, message: [])
    }
    #expect(verdict(0) == .taken(rejected: 0))
    #expect([1, 4, 10, 11, 14, 15].allSatisfy { verdict($0) == .later(after: nil) })
    #expect([2, 3, 5, 7, 8, 12, 13, 16].allSatisfy { verdict($0) == .refused })
    func status(_ type: String, seconds: UInt64?) -> String {
      var message = ProtobufWriter()
      message.write(1, 8)
      message.write(3) { any in
        any.write(1, "type.googleapis.com/google.rpc.\(type)")
        any.write(2) { info in if let seconds { info.write(1) { $0.write(1, seconds) } } }
      }
      return String(Base64.encode(message.bytes).prefix { $0 != "=" })
    }
    #expect(verdict(8, status("RetryInfo", seconds: 12)) == .later(after: .seconds(12)))
    #expect(verdict(8, status("RetryInfo", seconds: nil)) == .later(after: nil))
    #expect(verdict(8, status("ErrorInfo", seconds: 12)) == .refused)
    #expect(verdict(14, "?") == .later(after: nil))
  }
}
