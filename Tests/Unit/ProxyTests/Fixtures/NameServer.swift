import Glibc
import Networking
import Synchronization
import Testing

/// Just enough of a name server (RFC 1035) on a port of its own: A and AAAA over UDP.
final class NameServer: Sendable {
  enum Record {
    case addresses(v4: [String], v6: [String], ttl: UInt32)
    /// SERVFAIL.
    case failure
    /// No addresses, or no such name, for so long (RFC 2308).
    case denied(exists: Bool, seconds: UInt32)
    /// No IPv6 addresses, and SERVFAIL for IPv4.
    case halfDenied
    /// Another name for one that has an address.
    case alias(seconds: UInt32, v4: String, ttl: UInt32)
  }
  private struct State {
    var records: [String: Record]
    var questions: [String: Int] = [:]
    var delayMilliseconds: Int32 = 0
    var hasSeenEDNS = false
  }

  static let host = "127.71.9.53"
  let port: UInt16
  var address: String { "\(Self.host):\(port)" }
  private let descriptor: Int32
  private let state: Mutex<State>

  init(_ records: [String: Record]) throws {
    state = Mutex(State(records: records))
    let descriptor = socket(AF_INET, Int32(SOCK_DGRAM.rawValue), 0)
    try #require(descriptor >= 0)
    self.descriptor = descriptor
    var own = sockaddr_in()
    own.sin_family = sa_family_t(AF_INET)
    own.sin_addr.s_addr = inet_addr(Self.host)
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let bound = withUnsafeMutablePointer(to: &own) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
        bind(descriptor, raw, length) == 0 && getsockname(descriptor, raw, &length) == 0
      }
    }
    try #require(bound)
    port = UInt16(bigEndian: own.sin_port)
    var thread = pthread_t()
    let context = Unmanaged.passRetained(self).toOpaque()
    pthread_create(
      &thread, nil,
      { context in
        guard let context else { return nil }
        Unmanaged<NameServer>.fromOpaque(context).takeRetainedValue().serve()
        return nil
      }, context)
  }

  var questions: Int { state.withLock { $0.questions.values.reduce(0, +) } }
  func questions(for name: String) -> Int { state.withLock { $0.questions[name] ?? 0 } }
  func answer(_ name: String, with record: Record) { state.withLock { $0.records[name] = record } }

  var hasSeenEDNS: Bool { state.withLock { $0.hasSeenEDNS } }
  func delayAnswers(milliseconds: Int32) { state.withLock { $0.delayMilliseconds = milliseconds } }

  private func serve() {
    var buffer = [UInt8](repeating: 0, count: 1500)
    var limit = timeval(tv_sec: 20, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    while true {
      var peer = sockaddr_in()
      var length = socklen_t(MemoryLayout<sockaddr_in>.size)
      let count = withUnsafeMutablePointer(to: &peer) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          recvfrom(descriptor, &buffer, buffer.count, 0, $0, &length)
        }
      }
      guard count > 12 else { break }
      let reply = reply(to: Array(buffer[..<count]))
      let delay = state.withLock { state in
        // The count of additional records.
        if buffer[11] > 0 { state.hasSeenEDNS = true }
        return state.delayMilliseconds
      }
      guard delay > 0 else {
        send(reply, to: peer)
        continue
      }
      Origin.thread { [peer] in
        poll(nil, 0, delay)
        self.send(reply, to: peer)
      }
    }
    close(descriptor)
  }

  private func send(_ reply: [UInt8], to peer: sockaddr_in) {
    let length = socklen_t(MemoryLayout<sockaddr_in>.size)
    _ = withUnsafePointer(to: peer) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { sendto(descriptor, reply, reply.count, 0, $0, length) }
    }
  }

  private func reply(to query: [UInt8]) -> [UInt8] {
    var labels: [String] = []
    var position = 12
    while position < query.count, query[position] > 0 {
      let end = position + 1 + Int(query[position])
      guard end < query.count else { break }
      labels.append(String(decoding: query[(position + 1)..<end], as: UTF8.self))
      position = end
    }
    guard position + 5 <= query.count else { return [] }
    let type = query[position + 2]
    let name = labels.joined(separator: ".").lowercased()
    let record = state.withLock { state in
      state.questions[name, default: 0] += 1
      return state.records[name]
    }
    var answers: [[UInt8]] = []
    var authority: [UInt8] = []
    var code: UInt8 = 3
    func entry(_ type: UInt8, _ ttl: UInt32, _ content: [UInt8], of name: [UInt8] = [0xC0, 12]) -> [UInt8] {
      name + [0, type, 0, 1] + Self.number(ttl) + [0, UInt8(content.count)] + content
    }
    switch record {
    case .addresses(let v4, let v6, let ttl):
      code = 0
      answers = (type == 1 ? v4 : type == 28 ? v6 : []).compactMap { IPAddress($0)?.bytes }.map { entry(type, ttl, $0) }
    case .alias(let seconds, let v4, let ttl):
      code = 0
      let other: [UInt8] = [5] + Array("other".utf8) + [0]
      answers = [entry(5, seconds, other)]
      if type == 1 { answers.append(entry(1, ttl, IPAddress(v4)?.bytes ?? [], of: other)) }
    case .denied(let exists, let seconds):
      code = exists ? 0 : 3
      // Two names, serial, refresh, retry, expire, and the number that counts.
      authority = entry(6, 86_400, [0, 0] + [UInt8](repeating: 0, count: 16) + Self.number(seconds))
    case .halfDenied: code = type == 1 ? 2 : 0
    case .failure: code = 2
    case nil: break
    }
    var reply = Array(query[0..<2]) + [0x81, 0x80 | code, 0, 1, 0, UInt8(answers.count), 0, authority.isEmpty ? 0 : 1, 0, 0]
    reply += query[12..<(position + 5)]
    return reply + answers.flatMap { $0 } + authority
  }

  private static func number(_ value: UInt32) -> [UInt8] { withUnsafeBytes(of: value.bigEndian) { Array($0) } }
}
