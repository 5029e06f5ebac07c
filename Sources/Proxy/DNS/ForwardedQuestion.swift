import Networking
import Primitives
import Traffic

/// A question that the host's name servers have to answer, asked as the application has asked it: in order, until one does.
final class ForwardedQuestion: EventHandler, TimerHandler {
  private let question: DNSQuestion
  private var message: [UInt8]
  private let isDatagram: Bool
  private let worker: Worker
  private var servers: ArraySlice<SocketAddress>
  private var then: (([UInt8]?) -> Void)?
  private let id: UInt16
  private var socket: Socket?
  private var registration: Registration?
  private var timer = TimerToken.none
  private var unsent: [UInt8] = []
  private var received: [UInt8] = []

  /// - Parameter then: gets the reply; nil when there was none. Called once, perhaps before this returns.
  static func ask(
    _ question: DNSQuestion, _ message: [UInt8], isDatagram: Bool, _ worker: Worker, then: @escaping ([UInt8]?) -> Void
  ) {
    let servers = worker.nameServers.current(at: worker.loop.now, worker.state.options.nameServers)
    guard worker.forwardedQuestions < NameLimits.forwardedMax, !servers.isEmpty else { return then(nil) }
    worker.forwardedQuestions += 1
    ForwardedQuestion(question, message, isDatagram: isDatagram, servers, worker, then).next()
  }

  private init(
    _ question: DNSQuestion, _ message: [UInt8], isDatagram: Bool, _ servers: [SocketAddress], _ worker: Worker,
    _ then: @escaping ([UInt8]?) -> Void
  ) {
    self.question = question
    self.message = message
    self.isDatagram = isDatagram
    self.worker = worker
    self.servers = servers[...]
    self.then = then
    // Not the application's own: who does not see the question cannot answer it.
    id = UInt16(truncatingIfNeeded: worker.random.next())
  }

  private func next() {
    leaveServer()
    guard let server = servers.popFirst() else { return end(with: nil) }
    timer = worker.loop.schedule(after: ProxyLimits.nameServerTimeout, self)
    var asked = message
    asked[0] = UInt8(id >> 8)
    asked[1] = UInt8(truncatingIfNeeded: id)
    unsent = isDatagram ? asked : [UInt8(truncatingIfNeeded: asked.count >> 8), UInt8(truncatingIfNeeded: asked.count)] + asked
    received = []
    do throws(SystemError) {
      let made = try isDatagram ? Socket.datagrams(to: server) : Socket.connect(to: server)
      registration = try worker.loop.register(made.descriptor, self)
      socket = consume made
      if isDatagram { send() }
    } catch { next() }
  }

  func timerFired(_ token: TimerToken) { if token == timer { next() } }

  private func send() {
    while !unsent.isEmpty {
      switch unsent.withUnsafeBytes({ socket?.write($0) }) {
      case .bytes(let count): unsent.removeFirst(count)
      case .wouldBlock, nil: return
      case .endOfStream, .failed: return next()
      }
    }
  }

  func ready(_ readiness: Readiness) {
    send()
    var buffer = [UInt8](repeating: 0, count: 4096)
    while registration != nil {
      switch buffer.withUnsafeMutableBytes({ socket?.read(into: $0) }) {
      case .bytes(let count): if take(buffer[..<count]) { return }
      case .wouldBlock, nil: return
      case .endOfStream, .failed: return next()
      }
    }
  }

  /// True when the question is answered.
  private func take(_ bytes: ArraySlice<UInt8>) -> Bool {
    if isDatagram {
      received = Array(bytes)
    } else {
      received += bytes
      guard received.count >= 2, received.count - 2 >= Int(received[0]) << 8 | Int(received[1]) else { return false }
      received.removeFirst(2)
    }
    guard question.isAnswered(by: received, asked: id) else { return false }
    received[0] = message[0]
    received[1] = message[1]
    end(with: received)
    return true
  }

  private func leaveServer() {
    if let registration { worker.loop.deregister(registration) }
    registration = nil
    socket = nil
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
  }

  private func end(with reply: [UInt8]?) {
    leaveServer()
    guard let then else { return }
    self.then = nil
    worker.forwardedQuestions -= 1
    then(reply)
  }
}

/// The name servers of this host, as resolv.conf(5) names them.
struct HostNameServers {
  private var servers: [SocketAddress] = []
  private var stamp: FileStamp?
  private var lookAgainAt = Instant.zero
  private static let path = "/etc/resolv.conf"

  /// - Parameter listed: `address:port,…`, where the node was told which.
  mutating func current(at now: Instant, _ listed: String?) -> [SocketAddress] {
    if let listed { return listed.split(separator: ",").compactMap { try? SocketAddress(parsing: String($0)) } }
    guard now >= lookAgainAt else { return servers }
    lookAgainAt = now + .seconds(1)
    let present = FileStamp(path: Self.path)
    if present == stamp { return servers }
    stamp = present
    servers = KernelText.read(Self.path) { $0.lines(after: "nameserver") }.compactMap { line in
      line.split(whereSeparator: \.isWhitespace).first.flatMap(IPAddress.init).map { .ip($0, port: 53) }
    }
    // Without any the host itself is asked (resolv.conf(5)).
    if servers.isEmpty { servers = [.ip(.v4(0x7F00_0001), port: 53)] }
    return servers
  }
}
