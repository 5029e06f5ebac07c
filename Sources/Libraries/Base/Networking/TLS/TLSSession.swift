import COpenSSL
import Glibc
import Primitives

/// How far a handshake has come.
public enum HandshakeResult: Hashable, Sendable {
  case done
  case wantRead
  case wantWrite
  case failed(TLSError)
}

/// One TLS connection over a nonblocking socket, confined to its event loop.
///
/// The caller owns the descriptor: it must keep the descriptor open while the session lives, and close it afterwards. A TLS
/// read may need to write, and a write may need to read. So after `wouldBlock`, retry both on any readiness event.
///
/// In TLS 1.3, a client's handshake completes before the server has verified the client's certificate. If the server rejects
/// the certificate, the client's first read fails.
public final class TLSSession {
  public private(set) var context: TLSContext
  let expected: ExpectedPeer
  /// The peer's identity; `anonymous` until the handshake has verified it.
  public private(set) var verification: PeerVerification = .anonymous
  /// The certificates the peer sent, leaf first, whether trusted or not.
  public private(set) var peerChain: [Certificate] = []
  /// Why the connection failed; nil while it has not.
  public private(set) var failure: TLSError?
  /// The failure is an alert with which a peer of TLS 1.3 refuses this side's certificate. Such a peer has read no data.
  public private(set) var isOwnCertificateRefused = false

  let ssl: OpaquePointer
  /// The key of this peer in the session cache, or nil if sessions may not be resumed.
  let resumptionKey: String?
  /// The ticket keys of the context that the connection began with.
  let ticketKeys: TicketKeys?
  private var requestedName: [UInt8] = []
  /// The context for clients that send no SNI, when contexts are selected by name.
  private let unnamed: TLSContext?
  private var established = false
  private let socket: UnsafeMutablePointer<TLSSocket>
  /// The caller's bytes that are encrypted already, but not yet reported as written.
  private var encrypted: Int = 0

  /// Begins a session over an open descriptor.
  ///
  /// A client sends `serverName` as its SNI, unless the name is an IP address (RFC 6066). A client that connects outside the
  /// mesh must say which server it expects, either in `expecting` or simply by `serverName`.
  ///
  /// On a server that selects contexts by name, `unnamed` overrides the selection for clients that send no SNI.
  public init(
    _ context: TLSContext, descriptor: Int32, serverName: String? = nil, expecting: ExpectedPeer = .any,
    unnamed: TLSContext? = nil
  ) throws(TLSError) {
    // Do this before allocating anything, because `deinit` does not run if initialisation fails.
    expected = try Self.expectation(context, serverName, expecting)
    guard let made = SSL_new(context.pointer) else { throw .configuration(OpenSSLErrors.words()) }
    ssl = made
    self.context = context
    self.unnamed = unnamed
    ticketKeys = context.ticketKeys
    resumptionKey = Self.resumptionKey(context, serverName: serverName, expecting: expected)
    socket = .allocate(capacity: 1)
    socket.initialize(to: TLSSocket(descriptor))
    guard SSL_set_ex_data(ssl, 0, Unmanaged.passUnretained(self).toOpaque()) == 1, let bio = BIO_new(TLSSocket.method)
    else { throw .configuration(OpenSSLErrors.words()) }
    BIO_set_data(bio, socket)
    SSL_set_bio(ssl, bio, bio)
    if context.role == .server {
      SSL_set_accept_state(ssl)
    } else {
      SSL_set_connect_state(ssl)
      try ask(for: serverName)
      offerSession()
    }
  }

  deinit {
    SSL_free(ssl)
    socket.deinitialize(count: 1).deallocate()
  }

  private static func expectation(
    _ context: TLSContext, _ serverName: String?, _ expecting: ExpectedPeer
  ) throws(TLSError) -> ExpectedPeer {
    guard context.role == .client else { return expecting }
    switch (context.trust, expecting) {
    case (.system, .any), (.authorities, .any):
      guard let serverName else { throw .configuration("a client has to say which server it expects") }
      return .names([serverName])
    case (.system, .members), (.authorities, .members), (.members, .names), (.reported, .names), (.members, .nameOrCommonName),
      (.reported, .nameOrCommonName):
      throw .configuration("the expected peer and the trusted authorities do not fit together")
    default: return expecting
    }
  }

  private func ask(for serverName: String?) throws(TLSError) {
    guard let serverName, IPAddress(serverName) == nil else { return }
    let bytes = serverName.utf8
    guard (1...TLSLimits.hostNameBytesMax).contains(bytes.count), bytes.allSatisfy({ $0 > ASCII.space && $0 < ASCII.delete }),
      cossl_set_server_name(ssl, serverName) == 1
    else { throw .configuration("'\(serverName.prefix(80))' is not a host name") }
  }

  /// Offers these application protocols (ALPN) instead of the context's. For clients, before the handshake.
  public func offer(protocols: [String]) throws(TLSError) {
    let wire = protocols.flatMap { [UInt8(truncatingIfNeeded: $0.utf8.count)] + $0.utf8 }
    guard SSL_set_alpn_protos(ssl, wire, UInt32(wire.count)) == 0 else { throw .configuration(OpenSSLErrors.words()) }
  }

  // MARK: Handshake

  /// Goes on with the handshake as far as the socket allows.
  public func handshake() -> HandshakeResult {
    if let failure { return .failed(failure) }
    if established { return .done }
    ERR_clear_error()
    errno = 0
    let result = SSL_do_handshake(ssl)
    let code = errno
    if result == 1 {
      established = true
      return isResumed ? resumed() : .done
    }
    switch SSL_get_error(ssl, result) {
    case SSL_ERROR_WANT_READ: return .wantRead
    case SSL_ERROR_WANT_WRITE: return .wantWrite
    case let kind: return .failed(fail(kind, code))
    }
  }

  /// Whether the handshake has got past its first message. For a server, that is the client's hello.
  public var hasBegun: Bool { SSL_get_state(ssl) != TLS_ST_BEFORE }

  private func resumed() -> HandshakeResult {
    do throws(CertificateError) {
      try restoreVerification()
      keepSession()
      return .done
    } catch {
      established = false
      let refusal = TLSError.certificate(error)
      failure = refusal
      return .failed(refusal)
    }
  }

  /// Returns the peer's verified SPIFFE id.
  public func peerIdentity() throws(TLSError) -> SPIFFEID {
    if let failure { throw failure }
    switch verification {
    case .member(let identity) where established: return identity
    case .unverified(let reason): throw .certificate(reason)
    case .anonymous, .member, .trusted: throw .certificate(.noIdentity)
    }
  }

  /// The application protocol agreed on; empty when there is none.
  public var applicationProtocol: String {
    var bytes: UnsafePointer<UInt8>?
    var count: UInt32 = 0
    SSL_get0_alpn_selected(ssl, &bytes, &count)
    return String(decoding: UnsafeBufferPointer(start: bytes, count: Int(count)), as: UTF8.self)
  }

  /// The host name a client has asked this server for, lower-cased; nil when it named none.
  public var serverName: String? {
    requestedName.isEmpty ? nil : String(decoding: requestedName, as: UTF8.self)
  }

  /// "TLSv1.3", "TLSv1.2".
  public var version: String { SSL_get_version(ssl).map { String(cString: $0) } ?? "" }

  /// Exports keying material (RFC 8446 §7.5), by default for channel binding (RFC 9266).
  public func exporter(label: String = "EXPORTER-Channel-Binding", length: Int = 32) throws(TLSError) -> [UInt8] {
    guard established, failure == nil else { throw .configuration("keys are exported from an established connection") }
    var output = [UInt8](repeating: 0, count: length)
    guard SSL_export_keying_material(ssl, &output, length, label, label.utf8.count, nil, 0, 1) == 1 else {
      throw .violation(OpenSSLErrors.words())
    }
    return output
  }

  // MARK: Data

  /// Treats a close without close_notify as a clean shutdown from now on.
  public func acceptSilentEnd() { cossl_accept_silent_end(ssl) }

  /// Keeps OpenSSL's two buffers of 17 KiB between records, which pays on a connection that many calls share.
  public func keepBuffers() { SSL_ctrl(ssl, SSL_CTRL_CLEAR_MODE, Int(SSL_MODE_RELEASE_BUFFERS), nil) }

  /// The last `read` left nothing in the socket or in the session.
  public private(set) var hasDrainedSocket = false

  /// Reads decrypted bytes. `failed(ECONNRESET)` with `failure == .truncated` means a close without close_notify.
  public func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    guard failure == nil else { return .failed(EPROTO) }
    guard !buffer.isEmpty else { return .wouldBlock }
    var count = 0
    socket.pointee.isDrained = false
    Self.forgetEarlierErrors()
    errno = 0
    let result = SSL_read_ex(ssl, buffer.baseAddress, buffer.count, &count)
    let code = errno
    hasDrainedSocket = socket.pointee.isDrained && !hasPending
    return result == 1 ? .bytes(count) : outcome(result, code)
  }

  /// Encrypts and writes some of the bytes. The next call has to begin with all the others, though the buffer may move.
  public func write(_ buffer: UnsafeRawBufferPointer) -> IOResult {
    guard failure == nil else { return .failed(EPROTO) }
    guard !buffer.isEmpty else { return .wouldBlock }
    // A single record goes straight to the socket. Several records are gathered first, so that they share one system call.
    if encrypted == 0 {
      guard buffer.count > TLSLimits.recordBytes, established else { return writeRecord(buffer) }
      encrypt(buffer)
    }
    guard failure == nil, buffer.count >= encrypted else { return .failed(EPROTO) }
    while true {
      let result = socket.pointee.flush()
      guard case .bytes = result else { return result }
      // Records are longer than their content, so `count` is a lower bound on the caller's bytes that the kernel has taken.
      let count = max(0, encrypted - socket.pointee.unsent)
      encrypted -= count
      if count > 0 { return .bytes(count) }
    }
  }

  /// Encrypts the start of the buffer into records that wait in the socket for `flush`, and counts those bytes in `encrypted`.
  private func encrypt(_ buffer: UnsafeRawBufferPointer) {
    let end = min(buffer.count, TLSLimits.gatheredBytesMax)
    socket.pointee.gather(about: end)
    while encrypted < end, case .bytes(let count) = writeRecord(UnsafeRawBufferPointer(rebasing: buffer[encrypted..<end])) {
      encrypted += count
    }
  }

  private func writeRecord(_ buffer: UnsafeRawBufferPointer) -> IOResult {
    var count = 0
    Self.forgetEarlierErrors()
    errno = 0
    let result = SSL_write_ex(ssl, buffer.baseAddress, buffer.count, &count)
    let code = errno
    if result == 1 { return .bytes(count) }
    // A failed write must not end the session: data that the peer sent earlier can still be read.
    if code != 0, SSL_get_error(ssl, result) == SSL_ERROR_SYSCALL {
      ERR_clear_error()
      return .failed(code)
    }
    return outcome(result, code)
  }

  /// `SSL_get_error` would blame this session for stale errors. Peek first, as clearing walks even an empty queue.
  @inline(__always) private static func forgetEarlierErrors() {
    if ERR_peek_error() != 0 { ERR_clear_error() }
  }

  /// Whether OpenSSL has buffered bytes, which trigger no epoll event. A reader that stops early must check this.
  public var hasPending: Bool { SSL_has_pending(ssl) == 1 }

  /// Sends close_notify, so the peer knows that nothing was cut. False when the socket is full: try again when writable.
  @discardableResult
  public func shutdown() -> Bool {
    guard established, failure == nil else { return true }
    ERR_clear_error()
    let result = SSL_shutdown(ssl)
    defer { ERR_clear_error() }
    return result >= 0 || SSL_get_error(ssl, result) != SSL_ERROR_WANT_WRITE
  }

  private func outcome(_ result: Int32, _ code: Int32) -> IOResult {
    switch SSL_get_error(ssl, result) {
    case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: return .wouldBlock
    case SSL_ERROR_ZERO_RETURN: return .endOfStream
    case let kind:
      switch fail(kind, code) {
      case .truncated: return .failed(ECONNRESET)
      case .system(let error): return .failed(error.code)
      default: return .failed(EPROTO)
      }
    }
  }

  /// Converts OpenSSL's fatal error to a `TLSError` and records it. The session does nothing more afterwards, not even shut down.
  private func fail(_ kind: Int32, _ code: Int32) -> TLSError {
    let error = reason(kind, code)
    failure = error
    return error
  }

  /// Finds out why an OpenSSL call failed, and notes whether the peer has refused this side's certificate.
  ///
  /// - Parameters:
  ///   - kind: the result of `SSL_get_error`.
  ///   - code: `errno` after the call.
  private func reason(_ kind: Int32, _ code: Int32) -> TLSError {
    let queued = OpenSSLErrors.drain()
    if case .unverified(let reason) = verification, !established, !isReported { return .certificate(reason) }
    if kind == SSL_ERROR_SYSCALL { return code == 0 ? .truncated : .system(SystemError("TLS connection", code: code)) }
    guard let queued else { return .truncated }
    guard queued.library == ERR_LIB_SSL else { return .violation(queued.words) }
    switch queued.reason {
    case SSL_R_UNEXPECTED_EOF_WHILE_READING: return .truncated
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: return .certificate(.noCertificate)
    // OpenSSL reports TLS alerts as reason codes from 1000 (SSL_AD_REASON_OFFSET).
    case SSL_AD_REASON_OFFSET...(SSL_AD_REASON_OFFSET + 255):
      isOwnCertificateRefused =
        SSL_version(ssl) == TLS1_3_VERSION && Self.certificateAlerts.contains(queued.reason - SSL_AD_REASON_OFFSET)
      return .alert(queued.words)
    default: return .violation(queued.words)
    }
  }

  private static let certificateAlerts: [Int32] = [
    SSL3_AD_HANDSHAKE_FAILURE, SSL3_AD_BAD_CERTIFICATE, SSL3_AD_UNSUPPORTED_CERTIFICATE, SSL3_AD_CERTIFICATE_REVOKED,
    SSL3_AD_CERTIFICATE_EXPIRED, SSL3_AD_CERTIFICATE_UNKNOWN, TLS1_AD_UNKNOWN_CA, TLS1_AD_ACCESS_DENIED, TLS1_AD_DECRYPT_ERROR,
    TLS13_AD_CERTIFICATE_REQUIRED,
  ]

  private var isReported: Bool {
    if case .reported = context.trust { return true }
    return false
  }

  // MARK: Called from within the handshake

  /// The session of an OpenSSL connection.
  static func of(_ ssl: OpaquePointer) -> TLSSession? {
    SSL_get_ex_data(ssl, 0).map { Unmanaged<TLSSession>.fromOpaque($0).takeUnretainedValue() }
  }

  func record(_ verdict: PeerVerification) { verification = verdict }
  func record(chain: [Certificate]) { peerChain = chain }

  /// Records the SNI name and switches to the context selected for it. Returns false to reject the handshake.
  func select(byName name: [UInt8]) -> Bool {
    requestedName = name
    guard let select = context.selectByName else { return true }
    guard let chosen = name.isEmpty ? unnamed ?? select(name) : select(name), chosen.role == .server,
      SSL_set_SSL_CTX(ssl, chosen.pointer) != nil
    else { return false }
    let hasSameGroups = chosen.groups == context.groups
    context = chosen
    // The session copied these settings from the initial context, so set them again.
    SSL_set_verify(ssl, chosen.verifyMode, nil)
    cossl_set_session_tickets(ssl, chosen.options.resumesSessions ? 1 : 0)
    let sessionContext = chosen.sessionContext
    return SSL_set_session_id_context(ssl, sessionContext, UInt32(sessionContext.count)) == 1
      && (hasSameGroups || cossl_set_session_groups(ssl, chosen.groups) == 1)
      && cossl_set_session_min_version(ssl, chosen.minimum.number) == 1
      && cossl_set_session_max_version(ssl, chosen.options.maximum.number) == 1
  }
}
