import COpenSSL
import Glibc
import Primitives

/// The identity of a peer once the handshake is done.
public enum PeerVerification: Hashable, Sendable {
  /// The peer was not asked for a certificate, or gave none where none was required.
  case anonymous
  /// The peer holds the key of a certificate that names this member and verifies under the bundle.
  case member(SPIFFEID)
  /// The peer is outside the mesh, and holds the key of a trusted certificate for an expected name.
  case trusted
  /// The peer holds the key of a certificate that fails verification (`TLSTrust.reported` lets it through, and `ClientRules`
  /// may).
  case unverified(CertificateError)
}

extension PeerVerification {
  typealias Callback = @convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> Int32

  /// Runs inside the handshake, in place of OpenSSL's verification; records the verdict in the session.
  static let callback: Callback = { context, _ in
    guard let context,
      let raw = X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()),
      let session = TLSSession.of(OpaquePointer(raw))
    else { return 0 }
    let verdict: PeerVerification
    do throws(CertificateError) {
      let chain = try chain(of: context)
      session.record(chain: chain)
      verdict = try judge(chain, context, session)
    } catch {
      verdict = .unverified(error)
    }
    session.record(verdict)
    guard case .unverified(let reason) = verdict else {
      X509_STORE_CTX_set_error(context, X509_V_OK)
      return 1
    }
    if session.context.trust.acceptsUnverified {
      X509_STORE_CTX_set_error(context, X509_V_OK)
      return 1
    }
    X509_STORE_CTX_set_error(context, reason.verificationCode)
    return 0
  }

  private static func chain(of context: OpaquePointer) throws(CertificateError) -> [Certificate] {
    let sent = X509_STORE_CTX_get0_untrusted(context)
    guard cossl_certificate_count(sent) <= TLSLimits.chainCertificatesMax else { throw .chainTooLong }
    var chain: [Certificate] = []
    for index in 0..<cossl_certificate_count(sent) {
      guard let certificate = cossl_certificate_at(sent, index), X509_up_ref(certificate) == 1 else { throw .noCertificate }
      chain.append(try Certificate(CertificateHandle(owning: certificate)))
    }
    return chain
  }

  private static func judge(
    _ chain: [Certificate], _ context: OpaquePointer, _ session: TLSSession
  ) throws(CertificateError) -> PeerVerification {
    let peer: PeerRole = session.context.role == .server ? .client : .server
    switch session.context.trust {
    case .nobody: return .anonymous
    case .members(let trust, _), .reported(let trust):
      let bundle: TrustBundle = trust.bundle
      let identity = try bundle.verify(chain: chain, at: Int64(time(nil)), as: peer)
      // Accept a server from another trust domain only if the client expects a specific identity.
      if peer == .server, case .any = session.expected, bundle.foreign[identity.trustDomain] != nil {
        throw .unexpectedIdentity(identity.description)
      }
      if case .members(let expected) = session.expected, !expected.contains(identity) {
        throw .unexpectedIdentity(identity.description)
      }
      return .member(identity)
    case .system, .authorities:
      guard X509_verify_cert(context) == 1 else {
        throw CertificateError(verification: X509_STORE_CTX_get_error(context))
      }
      guard let leaf = chain.first else { throw .noCertificate }
      if case .names(let names) = session.expected, !names.contains(where: leaf.isFor) {
        throw .wrongHost(names.joined(separator: ", "))
      }
      if case .nameOrCommonName(let name) = session.expected, !leaf.isFor(name), !leaf.isForByCommonName(name) {
        throw .wrongHost(name)
      }
      return .trusted
    case .clients(let rules):
      guard X509_verify_cert(context) == 1 else {
        throw CertificateError(verification: X509_STORE_CTX_get_error(context))
      }
      guard let leaf = chain.first else { throw .noCertificate }
      try rules.check(leaf)
      return .trusted
    }
  }
}

extension TLSSession {
  /// Whether the peer was verified against a federated trust domain's bundle (`TrustBundle.foreign`).
  public var isPeerForeign: Bool {
    guard case .member(let identity) = verification, case .members(let trust, _) = context.trust else { return false }
    return trust.bundle.foreign[identity.trustDomain] != nil
  }
}

extension TLSTrust {
  /// Whether a peer with a refused certificate stays connected, unverified.
  fileprivate var acceptsUnverified: Bool {
    switch self {
    case .reported: true
    case .clients(let rules): rules.acceptsUnverified
    case .nobody, .members, .system, .authorities: false
    }
  }
}

extension Certificate {
  /// Whether it is for a DNS name, an IP address or a URI. The common name is not looked at (RFC 6125 §6.4.4).
  func isFor(_ name: String) -> Bool {
    if name.utf8.contains(ASCII.colon), IPAddress(name) == nil { return uris.contains { $0.elementsEqual(name.utf8) } }
    if IPAddress(name) != nil { return X509_check_ip_asc(handle.pointer, name, 0) == 1 }
    let flags = UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
    return X509_check_host(handle.pointer, name, name.utf8.count, flags, nil) == 1
  }

  /// Matches a name, falling back to the common name, which OpenSSL checks only if there are no DNS SANs.
  fileprivate func isForByCommonName(_ name: String) -> Bool {
    X509_check_host(handle.pointer, name, name.utf8.count, UInt32(X509_CHECK_FLAG_NO_WILDCARDS), nil) == 1
  }
}
