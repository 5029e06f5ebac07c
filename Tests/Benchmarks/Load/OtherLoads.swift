import Glibc
import Networking
import Primitives

/// A new connection for every request: how many a second, and at what latency from connect to answer.
final class ConnectLoad {
  private let options: Options

  init(_ options: Options) throws { self.options = options }

  func run() throws {
    let poller = try Poller()
    let address = try options.address("to")
    let request = try options.request()
    let tls = try options.tls()
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 1024, alignment: 16)
    defer { buffer.deallocate() }
    var clients: [Client] = []
    var histogram = Histogram()
    var errors = 0
    func open(_ id: Int) throws {
      let client = try Client(to: address, tls: tls)
      client.meantAt = Poller.now
      if id < clients.count { clients[id] = client } else { clients.append(client) }
      try poller.add(client.descriptor, id)
    }
    var meter = try CPUMeter(options)
    meter?.start()
    for id in 0..<(try options.number("connections", 16)) { try open(id) }
    let start = Poller.now
    let end = start + .seconds(try options.seconds())
    // The last connections finish too, or their handshakes would count without their requests.
    let last = end + .seconds(10)
    while Poller.now < last, clients.contains(where: { $0.state != .closed }) {
      poller.wait(until: last) { id in
        let client = clients[id]
        guard client.state != .closed else { return }
        if client.state == .connecting || client.state == .handshake, client.connected() { client.send(request) }
        if client.receive(buffer) {
          histogram.add(UInt64((Poller.now - client.meantAt).nanosecondsClamped))
          if client.status >= 400 { errors += 1 }
          client.close()
        } else if client.state == .closed {
          errors += 1
        }
        if client.state == .closed, Poller.now < end, (try? open(id)) == nil { errors += 1 }
      }
    }
    errors += clients.count { $0.state != .closed }
    let perSecond = Int(Double(histogram.total) / (Poller.now - start).inSeconds)
    let cpu = meter?.finish() ?? ""
    say(#"{"requests":\#(histogram.total),"errors":\#(errors),"perSecond":\#(perSecond),\#(histogram.members)\#(cpu)}"#)
  }
}

/// Many connections that did one request each and now do nothing.
final class IdleLoad {
  private let options: Options

  init(_ options: Options) throws { self.options = options }

  func run() throws {
    let address = try options.address("to")
    let request = try options.request()
    let tls = try options.tls()
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 1024, alignment: 16)
    defer { buffer.deallocate() }
    let poller = try Poller()
    let wanted = try options.number("connections", 10_000)
    var clients: [Client] = []
    var answered = 0
    // A few at a time, so that no queue of the kernel overflows.
    while answered < wanted {
      while clients.count < min(wanted, answered + 32) {
        clients.append(try Client(to: address, tls: tls))
        try poller.add(clients[clients.count - 1].descriptor, clients.count - 1)
      }
      let before = answered
      poller.wait(until: Poller.now + .seconds(5)) { id in
        let client = clients[id]
        if client.state == .connecting || client.state == .handshake, client.connected() { client.send(request) }
        if client.receive(buffer) { answered += 1 }
      }
      if clients.contains(where: { $0.state == .closed }) || answered == before && clients.count == answered {
        throw LoadError("a connection of \(clients.count) was closed")
      }
    }
    say(#"{"idle":\#(answered)}"#)
    while getchar() != EOF {}
  }
}

/// Bytes towards a sink, as many as are taken.
final class PushLoad {
  /// More than the buffers on the way hold, so the handshakes are over once these bytes have been taken.
  private static let warmUpBytes: Int = 16_000_000

  private let options: Options

  init(_ options: Options) throws { self.options = options }

  func run() throws {
    let poller = try Poller()
    let address = try options.address("to")
    let tls = try options.tls()
    let block = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 1024, alignment: 16)
    block.initializeMemory(as: UInt8.self, repeating: 0x61)
    defer { block.deallocate() }
    var meter = try CPUMeter(options)
    var clients: [Client] = []
    for id in 0..<(try options.number("connections", 4)) {
      clients.append(try Client(to: address, tls: tls))
      try poller.add(clients[id].descriptor, id)
    }
    let time = Duration.seconds(try options.seconds())
    var bytes = meter == nil ? 0 : -Self.warmUpBytes
    var end = Poller.now + (meter == nil ? time : .seconds(10))
    while Poller.now < end {
      poller.wait(until: end) { id in
        let client = clients[id]
        if client.state == .connecting || client.state == .handshake, !client.connected() { return }
        // Bounded, so that every connection gets its turn; an edge that is used up here comes again by the next write.
        while client.state == .idle, Poller.now < end {
          switch client.push(UnsafeRawBufferPointer(block)) {
          case .bytes(let count):
            if bytes < 0, bytes + count >= 0 {
              meter?.start()
              end = Poller.now + time
            }
            bytes += count
          case .wouldBlock: return
          case .endOfStream, .failed: client.close()
          }
        }
      }
    }
    let perSecond = Int(Double(bytes) / max(time.inSeconds, 0.001))
    guard bytes > 0 else { throw LoadError("too few bytes were taken") }
    let errors = clients.count { $0.state == .closed }
    say(
      #"{"requests":\#((bytes + 500_000) / 1_000_000),"errors":\#(errors),"perSecond":\#(perSecond)\#(meter?.finish() ?? "")}"#)
  }
}
