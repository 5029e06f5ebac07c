import Dispatch
import Glibc
import Primitives
import Synchronization

@testable import Networking

/// An authority for the certificates of test servers.
struct TestSigner {
  private let signer: CertificateSigner
  private static let now = Int64(time(nil))

  init() throws {
    signer = try .selfSigned(trustDomain: "cluster.local", node: NodeName("root"), now: Self.now, lifetime: 86_400)
  }

  var certificate: Certificate { signer.certificate }

  /// A server's certificate for names as OpenSSL writes them: `DNS:a.example,IP:127.0.0.1`.
  func server(_ names: String) throws -> TLSIdentity {
    let key = PrivateKey.generate()
    let draft = try signer.draft(for: key.publicKey, now: Self.now, lifetime: 3600)
    for (name, value) in [
      ("keyUsage", "critical,digitalSignature"), ("extendedKeyUsage", "serverAuth"), ("subjectAltName", names),
    ] { try draft.add(name, value, issuer: signer.certificate) }
    return try TLSIdentity(chain: [try draft.sign(with: signer.key)], key: key)
  }
}

/// A server in this process, with TLS or without: reads one request a connection and answers as it is told.
final class TestServer: Sendable {
  enum Answer: Sendable {
    /// Then the connection ends in order.
    case bytes([UInt8])
    /// Then the connection is cut.
    case cut([UInt8])
    /// Then a byte now and again, until the client has gone.
    case drips([UInt8])
    /// Then more and more, until the client has gone.
    case floods([UInt8])
    /// Nothing, until the client has gone.
    case silence

    static func text(_ text: String) -> Answer { .bytes(Array(text.utf8)) }
    static func ok(_ body: [UInt8]) -> Answer {
      .bytes(Array("HTTP/1.1 200 OK\r\ncontent-length: \(body.count)\r\n\r\n".utf8) + body)
    }
  }

  /// One connection, as a blocking thread uses it.
  struct Connection {
    let descriptor: Int32
    let session: TLSSession?

    /// Empty at the end, however it comes.
    func read() -> [UInt8] {
      var buffer = [UInt8](repeating: 0, count: 16_384)
      let result = buffer.withUnsafeMutableBytes { session?.read(into: $0) ?? Socket.read(descriptor, into: $0) }
      if case .bytes(let count) = result { return Array(buffer[..<count]) }
      return []
    }

    /// False when the client takes no more.
    @discardableResult
    func write(_ bytes: [UInt8]) -> Bool {
      var rest = bytes[...]
      while !rest.isEmpty {
        let result = rest.withUnsafeBytes { session?.write($0) ?? Socket.write(descriptor, $0) }
        guard case .bytes(let count) = result else { return false }
        rest = rest.dropFirst(count)
      }
      return true
    }

    /// Waits for the client to say more or to go, for a moment.
    func hears(withinMilliseconds limit: Int32) -> Bool {
      var waiting = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
      return poll(&waiting, 1, limit) != 0
    }
  }

  let port: UInt16
  private let descriptor: Int32
  private let heard: Heard

  private final class Heard: Sendable { let requests = Mutex<[String]>([]) }

  /// The requests so far: their heads, with what came of their bodies at once.
  var requests: [String] { heard.requests.withLock { $0 } }

  /// - Parameter identity: nil for a server without TLS.
  convenience init(
    _ identity: TLSIdentity?, protocols: [String], serve: @escaping @Sendable (Connection) -> Void
  ) throws {
    try self.init(identity, protocols, .tls13, Heard(), serve)
  }

  private init(
    _ identity: TLSIdentity?, _ protocols: [String], _ maximum: TLSVersion, _ heard: Heard,
    _ serve: @escaping @Sendable (Connection) -> Void
  ) throws {
    self.heard = heard
    ProcessSettings.ignoreBrokenPipe()
    let context = try identity.map {
      try TLSContext.server(
        identity: $0, trust: .nobody, protocols: protocols, minimum: .tls12, options: TLSOptions(maximum: maximum))
    }
    let listener = try Listener(on: SocketAddress(parsing: "127.0.0.1:0"))
    port = listener.address.port ?? 0
    descriptor = dup(listener.descriptor)
    _ = fcntl(descriptor, F_SETFL, 0)
    // The thread has a descriptor of its own: the number of a closed one may belong to another test's server by now.
    DispatchQueue(label: "server").async { [descriptor = dup(descriptor)] in
      defer { close(descriptor) }
      while true {
        let connection = Glibc.accept(descriptor, nil, nil)
        guard connection >= 0 else { return }
        DispatchQueue(label: "connection").async { Self.accept(connection, context, serve) }
      }
    }
  }

  convenience init(
    _ identity: TLSIdentity?, maximum: TLSVersion = .tls13, answer: @escaping @Sendable (_ head: String) -> Answer
  ) throws {
    let heard = Heard()
    try self.init(identity, ["http/1.1"], maximum, heard) { connection in
      var head = ""
      while !head.contains("\r\n\r\n") {
        let more = connection.read()
        guard !more.isEmpty else { return }
        head += String(decoding: more, as: UTF8.self)
      }
      heard.requests.withLock { $0.append(head) }
      Self.write(answer(head), to: connection)
    }
  }

  func stop() { shutdown(descriptor, Int32(SHUT_RDWR)) }

  deinit {
    stop()
    close(descriptor)
  }

  private static func accept(_ descriptor: Int32, _ context: TLSContext?, _ serve: (Connection) -> Void) {
    defer { close(descriptor) }
    var limit = timeval(tv_sec: 10, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    guard let context else { return serve(Connection(descriptor: descriptor, session: nil)) }
    guard let session = try? TLSSession(context, descriptor: descriptor), session.handshake() == .done else { return }
    serve(Connection(descriptor: descriptor, session: session))
  }

  private static func write(_ answer: Answer, to connection: Connection) {
    switch answer {
    case .bytes(let bytes):
      connection.write(bytes)
      connection.session?.shutdown()
    case .cut(let bytes): connection.write(bytes)
    case .drips(let bytes):
      connection.write(bytes)
      while !connection.hears(withinMilliseconds: 5), connection.write([0x61]) {}
    case .floods(let bytes):
      let more = [UInt8](repeating: 0x61, count: 16_384)
      guard connection.write(bytes) else { return }
      while connection.write(more) {}
    case .silence: _ = connection.read()
    }
  }
}
