import CLinux
import Glibc
import Networking
import Primitives
import Traffic

/// The byte stream of one connection, with or without TLS. Close it explicitly; otherwise it closes when destroyed.
struct ByteStream: ~Copyable {
  enum Handshake {
    case done
    case wouldBlock
    case failed(TLSError)
  }

  let descriptor: Int32
  private let session: TLSSession?
  private var isHandshaking: Bool
  private var isOpen = true
  private var resetsOnCrash: Bool = false

  /// Plaintext.
  init(_ socket: consuming Socket) {
    descriptor = socket.release()
    session = nil
    isHandshaking = false
  }

  /// TLS in the context's role.
  init(
    _ socket: consuming Socket, _ context: TLSContext, serverName: String? = nil, expecting: ExpectedPeer = .any,
    unnamed: TLSContext? = nil
  ) throws(TLSError) {
    session = try TLSSession(
      context, descriptor: socket.descriptor, serverName: serverName, expecting: expecting, unnamed: unnamed)
    descriptor = socket.release()
    isHandshaking = true
  }

  private init(_ descriptor: Int32, _ session: TLSSession?, isHandshaking: Bool) {
    self.descriptor = descriptor
    self.session = session
    self.isHandshaking = isHandshaking
  }

  deinit { if isOpen { Glibc.close(descriptor) } }

  /// Transfers the connection to a new `ByteStream`, leaving this one closed.
  mutating func handOver() -> ByteStream {
    isOpen = false
    var next = ByteStream(descriptor, session, isHandshaking: isHandshaking)
    next.resetsOnCrash = resetsOnCrash
    return next
  }

  var isTLS: Bool { session != nil }
  /// The TLS session; nil without TLS.
  var tls: TLSSession? { session }
  /// The error if the server refused our certificate, and so read no request. In TLS 1.3, it says so only after the handshake.
  var certificateRefusal: TLSError? { session?.isOwnCertificateRefused == true ? session?.failure : nil }

  /// Offers these application protocols instead of the context's, before a client's handshake.
  func offer(protocols: [String]) throws(TLSError) { try session?.offer(protocols: protocols) }

  /// The client's verified identity, after the handshake on the mesh port.
  var meshPeer: MeshPeer? {
    // Node certificates come from the same CAs, but a node is not a workload and cannot act as one.
    guard let session, let identity = try? session.peerIdentity(), identity.node == nil else { return nil }
    return MeshPeer(
      identity: identity, serverName: serverName, certificateHash: hexString(session.peerChain.first?.fingerprint ?? []),
      isForeign: session.isPeerForeign)
  }

  /// Whether the handshake continued an earlier session; nil without TLS.
  var isResumed: Bool? { session?.isResumed }

  /// The application protocol agreed on (ALPN); empty without TLS or agreement.
  var applicationProtocol: String { session?.applicationProtocol ?? "" }
  /// The client's certificate, if it was verified.
  var clientCertificate: Certificate? {
    switch session?.verification {
    case .trusted, .member: session?.peerChain.first
    case .anonymous, .unverified, nil: nil
    }
  }

  /// The issuers in the client's chain, nearest first. Empty after session resumption, which sends no certificates.
  var clientIssuers: [Certificate] { clientCertificate == nil ? [] : Array(session?.peerChain.dropFirst() ?? []) }

  /// The host name that a TLS client asked for; empty when there is none.
  var serverName: [UInt8] { session?.serverName.map { Array($0.utf8) } ?? [] }
  /// The settings chosen for the server name.
  var tlsContext: TLSContext? { session?.context }
  /// Whether a read would bring bytes that were received and decrypted already.
  var hasMore: Bool { session?.hasPending ?? false }

  mutating func handshake() -> Handshake {
    guard let session, isHandshaking else { return .done }
    switch session.handshake() {
    case .done:
      isHandshaking = false
      // Many programs close without close_notify. Leave it to the application protocol to detect truncation (Envoy).
      session.acceptSilentEnd()
      return .done
    case .wantRead, .wantWrite: return .wouldBlock
    case .failed(let error): return .failed(error)
    }
  }

  /// Completes the connect. Returns nil once connected and the preface, which precedes even TLS, has been sent.
  borrowing func finishConnect(sending preface: [UInt8]) -> ProxyError.ConnectFailure? {
    let socket = Socket(adopting: descriptor)
    let code = socket.pendingError
    _ = socket.release()
    guard code == 0 else { return ProxyError.ConnectFailure(errno: code) }
    let isSent = preface.isEmpty || preface.withUnsafeBytes { Socket.write(descriptor, $0) } == .bytes(preface.count)
    return isSent ? nil : .unreachable
  }

  borrowing func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    session?.read(into: buffer) ?? Socket.receive(descriptor, into: buffer)
  }

  borrowing func write(_ buffer: UnsafeRawBufferPointer) -> IOResult {
    session?.write(buffer) ?? Socket.write(descriptor, buffer)
  }

  /// Writes a connection's last bytes. Without TLS, it half-closes once they are all taken, and the FIN shares their packet.
  borrowing func writeLast(_ buffer: UnsafeRawBufferPointer) -> IOResult {
    guard session == nil else { return write(buffer) }
    let count: Int = Glibc.send(descriptor, buffer.baseAddress, buffer.count, Int32(MSG_NOSIGNAL | MSG_MORE))
    if count == buffer.count { shutdownWrite() }
    return count > 0 ? .bytes(count) : write(buffer)
  }

  /// Writes two buffers in one system call, bypassing TLS. Returns the bytes written, or 0 on any failure.
  borrowing func writePlain(_ first: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer) -> Int {
    isOpen ? max(0, cl_send_both(descriptor, first.baseAddress, first.count, second.baseAddress, second.count)) : 0
  }

  /// Half-closes the connection for writing.
  borrowing func shutdownWrite() {
    session?.shutdown()
    Glibc.shutdown(descriptor, Int32(SHUT_WR))
  }

  /// Half-closes the connection once close_notify has been sent; returns false while the socket is full.
  borrowing func endWriting() -> Bool {
    guard session?.shutdown() ?? true else { return false }
    Glibc.shutdown(descriptor, Int32(SHUT_WR))
    return true
  }

  /// Makes closing look like a failure to the peer.
  borrowing func resetOnClose() { _ = cl_set_reset_on_close(descriptor) }

  /// Makes any end other than an orderly `close` reset the connection. TLS detects truncation by itself.
  mutating func resetOnCrash() {
    guard isOpen, !resetsOnCrash, session == nil else { return }
    resetsOnCrash = true
    resetOnClose()
  }

  mutating func close(orderly: Bool = true) {
    guard isOpen else { return }
    isOpen = false
    if orderly, !isHandshaking { session?.shutdown() }
    if orderly, resetsOnCrash {
      var off = linger()
      _ = setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &off, socklen_t(MemoryLayout<linger>.size))
    }
    Glibc.close(descriptor)
  }
}

extension ProxyError.ConnectFailure {
  /// Classifies the `errno` of a failed `connect`.
  init(errno code: Int32, isIPv6: Bool = false) {
    switch code {
    case ECONNREFUSED: self = .refused
    case ETIMEDOUT: self = .timedOut
    case EMFILE, ENFILE: self = .outOfFiles
    case EADDRINUSE: self = .noLocalPort
    // For IPv6, this error can also mean that the host has no IPv6 address.
    case EADDRNOTAVAIL where !isIPv6: self = .noLocalPort
    default: self = .unreachable
    }
  }

  init(_ error: TLSError) {
    let fault: TLSFault =
      switch error {
      case .noOwnCertificate: .noOwnCertificate
      case .certificate(.expired): .expiredPeer
      case .certificate(.wrongHost), .certificate(.unexpectedIdentity): .misnamedPeer
      case .certificate: .untrustedPeer
      case .alert: .refusedByPeer
      case .violation: .notTLS
      default: .other
      }
    self = .tls(fault, error.description)
  }
}

extension TLSError {
  static let noOwnCertificate: TLSError = .configuration("the workload has no certificate yet")
}

func localAddressOf(_ descriptor: Int32) -> SocketAddress? {
  let socket = Socket(adopting: descriptor)
  let address = socket.localAddress
  _ = socket.release()
  return address
}
