import Glibc
import Networking
import Primitives
import Synchronization
import TestSupport

/// Plays random writes, reads and half-closes at both ends of a connection, until one end resets it.
///
/// Without a proxy, the other end can then still read every byte that was acknowledged, and no FIN that was not sent.
final class ResetPlay: Sendable {
  private struct End {
    let wire: Wire
    var written = 0
    var read = 0
    var hasEnded = false
    var isIntact = true
    var sawReset = false

    mutating func write(_ count: Int) {
      let sent = ResetPlay.pattern[(written % 251)...].withUnsafeBytes {
        send(wire.descriptor, $0.baseAddress, count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
      }
      if sent < 0, errno == ECONNRESET { sawReset = true }
      written += max(0, sent)
    }

    mutating func take(waiting: Bool) -> Bool {
      var bytes = [UInt8](repeating: 0, count: 65_536)
      let count = recv(wire.descriptor, &bytes, bytes.count, waiting ? 0 : Int32(MSG_DONTWAIT))
      if count < 0, errno == ECONNRESET { sawReset = true }
      guard count > 0 else { return false }
      if memcmp(Array(ResetPlay.pattern[(read % 251)...].prefix(count)), bytes, count) != 0 { isIntact = false }
      read += count
      return true
    }
  }

  private final class Accepted: Sendable { let wire = Mutex<Wire?>(nil) }

  private static let pattern = Array([[UInt8]](repeating: Array(0..<251), count: 4_200).joined())
  private let accepted = Accepted()
  let origin: Origin

  init() {
    origin = Origin { [accepted] _, wire in
      accepted.wire.withLock { $0 = wire }
      wire.send("hello.")
    }
  }

  func fault(seed: UInt64, port: UInt16) -> String? {
    var random = SeededGenerator(seed: seed)
    let client = Wire.connect(port: port)
    guard client.receive(until: ".") == "hello.", let server = accepted.wire.withLock({ $0.take() }) else { return "no server" }
    var ends = [End(wire: client), End(wire: server)].shuffled(using: &random)
    for _ in 0..<Int.random(in: 0...8, using: &random) {
      let index = Int.random(in: 0...1, using: &random)
      switch Int.random(in: 0..<20, using: &random) {
      case 0:
        ends[index].wire.endWriting()
        ends[index].hasEnded = true
      case 1: while !ends[index].hasEnded, ends[index].wire.canWrite(within: 20) { ends[index].write(1 << 20) }
      case 2..<8: _ = ends[index].take(waiting: false)
      default: ends[index].write(1 << Int.random(in: 0...20, using: &random))
      }
    }
    ends[0].write(100)
    let owed = ends[0].written - Socket.unacknowledgedBytes(of: ends[0].wire.descriptor)
    ends[0].wire.abandon()
    // A slow reader, which may write first.
    poll(nil, 0, Int32.random(in: 0...10, using: &random))
    if Bool.random(using: &random) { ends[1].write(100) }
    while ends[1].take(waiting: true) {}
    if ends[1].read < owed || !ends[1].isIntact { return "seed \(seed): \(ends[1].read) of \(owed) bytes" }
    return ends[0].hasEnded || ends[1].sawReset ? nil : "seed \(seed): no reset"
  }
}
