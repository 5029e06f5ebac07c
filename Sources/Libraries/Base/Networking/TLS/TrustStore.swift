import COpenSSL

/// The CAs that chains are verified against.
///
/// OpenSSL sorts its store again for each certificate that is added, and every node adds a CA to the cluster, so a full store
/// becomes slow to build. If there are many CAs, each chain is therefore verified against a temporary store that holds only the
/// few CAs that the chain's names can lead to.
struct TrustStore: Sendable {
  private let authorities: [Certificate]
  private let subjects: [UInt]
  /// One store with all the CAs, or nil if there are too many.
  private let whole: StoreHandle?

  init(_ authorities: [Certificate]) throws(CertificateError) {
    self.authorities = authorities
    subjects = authorities.map(\.subjectHash)
    whole = authorities.count <= TLSLimits.wholeStoreCertificatesMax ? try StoreHandle(authorities) : nil
  }

  /// - Parameter unixSeconds: nil leaves validity periods unchecked.
  func verify(chain: [Certificate], at unixSeconds: Int64?) throws(CertificateError) {
    if let whole { return try whole.verify(chain: chain, at: unixSeconds) }
    try StoreHandle(reachable(from: chain)).verify(chain: chain, at: unixSeconds)
  }

  /// Returns the CAs that OpenSSL could look up for this chain: by issuer, transitively, and by the leaf's subject.
  private func reachable(from chain: [Certificate]) -> [Certificate] {
    var names: [UInt] = chain.prefix(1).map(\.subjectHash) + chain.map(\.issuerHash)
    var searched: [UInt] = []
    var found: [Certificate] = []
    while let name = names.popLast() {
      guard !searched.contains(name) else { continue }
      searched.append(name)
      for index in subjects.indices where subjects[index] == name {
        found.append(authorities[index])
        names.append(authorities[index].issuerHash)
      }
    }
    return found
  }
}

/// Owns an OpenSSL CA store. It is read-only after creation, and OpenSSL guards it with a lock.
private final class StoreHandle: @unchecked Sendable {
  private let pointer: OpaquePointer

  init(_ authorities: [Certificate]) throws(CertificateError) {
    guard let store = X509_STORE_new() else { throw .refused("out of memory") }
    pointer = store
    for certificate in authorities where X509_STORE_add_cert(store, certificate.handle.pointer) != 1 {
      throw .refused(OpenSSLErrors.words())
    }
  }

  deinit { X509_STORE_free(pointer) }

  /// - Parameter unixSeconds: nil leaves validity periods unchecked.
  func verify(chain: [Certificate], at unixSeconds: Int64?) throws(CertificateError) {
    guard let leaf = chain.first, let context = X509_STORE_CTX_new(), let others = cossl_certificates() else {
      throw .noCertificate
    }
    defer {
      X509_STORE_CTX_free(context)
      cossl_certificates_free(others)
      ERR_clear_error()
    }
    for certificate in chain.dropFirst() { _ = cossl_certificates_push(others, certificate.handle.pointer) }
    guard X509_STORE_CTX_init(context, pointer, leaf.handle.pointer, others) == 1,
      let parameters = X509_STORE_CTX_get0_param(context)
    else { throw .refused(OpenSSLErrors.words()) }
    if let unixSeconds {
      X509_VERIFY_PARAM_set_time(parameters, time_t(unixSeconds))
    } else {
      X509_VERIFY_PARAM_set_flags(parameters, UInt(X509_V_FLAG_NO_CHECK_TIME))
    }
    X509_VERIFY_PARAM_set_depth(parameters, Int32(TLSLimits.chainCertificatesMax))
    X509_VERIFY_PARAM_set_auth_level(parameters, 2)  // 112 bits: no SHA-1, no RSA below 2048
    // Treat every CA in the bundle as a trust anchor, even an intermediate.
    X509_VERIFY_PARAM_set_flags(parameters, UInt(X509_V_FLAG_PARTIAL_CHAIN))
    guard X509_verify_cert(context) == 1 else {
      throw CertificateError(verification: X509_STORE_CTX_get_error(context))
    }
  }
}
