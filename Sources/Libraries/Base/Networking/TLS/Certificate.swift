import COpenSSL
import Glibc
import Primitives
import Synchronization

/// Owns an OpenSSL certificate. Certificates are immutable once made, and OpenSSL lets threads share them.
final class CertificateHandle: @unchecked Sendable {
  let pointer: OpaquePointer
  init(owning pointer: OpaquePointer) { self.pointer = pointer }
  deinit { X509_free(pointer) }

  /// Cached values that OpenSSL computes slowly, and that each new trust bundle needs for every certificate.
  struct Derived {
    var publicKey: Result<PublicKey, CertificateError>?
    var keyDigest: [UInt8]??
    var subjectHash: UInt?
    var mark: NodeMark??
    var pem: [UInt8]?
  }
  private let derived: Mutex<Derived> = Mutex(Derived())

  /// The cached key digest. It avoids a Swift key path, which would dominate the cost of building a trust bundle.
  var knownKeyDigest: [UInt8]?? { derived.withLock { $0.keyDigest } }
  var knownSubjectHash: UInt? { derived.withLock { $0.subjectHash } }

  /// Returns a cached value, computing it outside the lock so that it may depend on another cached value.
  func remembered<Value: Sendable>(_ field: any WritableKeyPath<Derived, Value?> & Sendable, _ compute: () -> Value) -> Value {
    if let known = derived.withLock({ $0[keyPath: field] }) { return known }
    let value: Value = compute()
    derived.withLock { $0[keyPath: field] = .some(value) }
    return value
  }
}

/// An X.509 certificate, compared by its bytes. Being parsed says nothing about being trusted.
public struct Certificate: Hashable, Sendable {
  let handle: CertificateHandle
  public let der: [UInt8]
  /// Unix seconds before which it is not valid.
  public let notBefore: Int64
  /// Unix seconds after which it is not valid.
  public let notAfter: Int64
  public let isAuthority: Bool
  /// Subject alternative names of type URI, as the bytes they are.
  public let uris: [[UInt8]]
  /// Subject alternative names of type DNS, as the bytes they are.
  public let dnsNames: [[UInt8]]
  /// Whether it has names of other types: addresses, mail, directory and other names.
  public let hasOtherNames: Bool

  /// Reads one DER certificate of at most `CertificateLimits.bytesMax` bytes, with nothing after it.
  public init(der: [UInt8]) throws(CertificateError) {
    guard der.count <= CertificateLimits.bytesMax else {
      throw .tooLarge("the certificate", bytesMax: CertificateLimits.bytesMax)
    }
    self = try RecentCertificates.shared.certificate(der) { () throws(CertificateError) in
      guard let parsed = parseDER(der, { d2i_X509(nil, $0, $1) }) else { throw .malformed("the certificate") }
      let handle = CertificateHandle(owning: parsed.value)
      guard parsed.isWhole else { throw .malformed("the certificate") }
      return try Certificate(handle)
    }
  }

  /// Takes ownership of an OpenSSL certificate.
  init(_ handle: CertificateHandle) throws(CertificateError) {
    self.handle = handle
    let pointer = handle.pointer
    var encoded: UnsafeMutablePointer<UInt8>?
    let count = i2d_X509(pointer, &encoded)
    guard count > 0, let encoded else { throw .malformed("the certificate") }
    defer { CRYPTO_free(encoded, #file, #line) }
    guard Int(count) <= CertificateLimits.bytesMax else {
      throw .tooLarge("the certificate", bytesMax: CertificateLimits.bytesMax)
    }
    der = Array(UnsafeBufferPointer(start: encoded, count: Int(count)))
    guard let from = Self.unixSeconds(X509_get0_notBefore(pointer)),
      let until = Self.unixSeconds(X509_get0_notAfter(pointer)),
      X509_get_extension_flags(pointer) & UInt32(EXFLAG_INVALID) == 0
    else { throw .malformed("the certificate") }
    notBefore = from
    notAfter = until
    isAuthority = X509_get_extension_flags(pointer) & UInt32(EXFLAG_CA) != 0
    var critical: Int32 = 0
    let names = X509_get_ext_d2i(pointer, NID_subject_alt_name, &critical, nil)
    ERR_clear_error()
    // −1 means that the extension is absent. Any other result without names means it is malformed or duplicated.
    guard names != nil || critical == -1 else { throw .malformed("the certificate's subject alternative name") }
    let alternative = AlternativeNames(taking: names.map { OpaquePointer($0) })
    uris = alternative.uris
    dnsNames = alternative.dns
    hasOtherNames = alternative.hasOthers
  }

  /// Every certificate of a PEM text, in order; other blocks are skipped. At least one, at most `max`.
  public static func parse(
    pem: [UInt8], max: Int = TLSLimits.trustBundleCertificatesMax
  ) throws(CertificateError) -> [Certificate] {
    guard pem.count <= TLSLimits.pemBytesMax else {
      throw .tooLarge("the certificate file", bytesMax: TLSLimits.pemBytesMax)
    }
    var handles: [CertificateHandle] = []
    var ended = false
    _ = try PEMFile.withInput(pem, of: .certificate) { bio in
      while handles.count <= max, let next = PEM_read_bio_X509(bio, nil, { _, _, _, _ in -1 }, nil) {
        handles.append(CertificateHandle(owning: next))
      }
      ended = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE
    }
    ERR_clear_error()
    guard handles.count <= max else { throw .malformed("the certificate file, which has more than \(max) certificates,") }
    guard ended, !handles.isEmpty else { throw .malformed("the certificate file") }
    var certificates: [Certificate] = []
    for handle in handles { certificates.append(try Certificate(handle)) }
    return certificates
  }

  public static func load(_ path: String) throws(CertificateError) -> [Certificate] { try parse(pem: PEMFile.read(path)) }

  public var pem: [UInt8] {
    handle.remembered(\.pem) { PEMFile.withOutput(of: { PEM_write_bio_X509($0, handle.pointer) }) { Array($0) } ?? [] }
  }

  /// Returns the SPIFFE id. There must be exactly one valid URI SAN (X509-SVID §2), and any other SANs must be DNS names.
  public func spiffeID() throws(CertificateError) -> SPIFFEID {
    guard !hasOtherNames else { throw .unsupportedName }
    guard let uri = uris.first else { throw .noIdentity }
    guard uris.count == 1 else { throw .severalIdentities(uris.count) }
    return try Self.spiffeID(uri)
  }

  static func spiffeID(_ uri: [UInt8]) throws(CertificateError) -> SPIFFEID {
    guard let text = String(validating: uri, as: UTF8.self) else { throw .malformedIdentity("it is not UTF-8") }
    do throws(NameError) {
      return try SPIFFEID(parsing: text)
    } catch {
      throw .malformedIdentity(error.description)
    }
  }

  /// The serial number's bytes, most significant first.
  public var serial: [UInt8] {
    guard let serial = X509_get0_serialNumber(handle.pointer), let bytes = ASN1_STRING_get0_data(serial) else { return [] }
    return Array(UnsafeBufferPointer(start: bytes, count: Int(ASN1_STRING_length(serial))))
  }

  /// SHA-256 of the DER form.
  public var fingerprint: [UInt8] { SHA256.hash(der) }

  public var subject: String { Self.text(X509_get_subject_name(handle.pointer)) }
  public var issuer: String { Self.text(X509_get_issuer_name(handle.pointer)) }

  /// The subject's key; weak and unknown kinds are refused.
  public var publicKey: PublicKey {
    get throws(CertificateError) {
      try handle.remembered(\.publicKey) { Result { () throws(CertificateError) in try readPublicKey() } }.get()
    }
  }

  private func readPublicKey() throws(CertificateError) -> PublicKey {
    guard let pointer = X509_get_pubkey(handle.pointer) else {
      ERR_clear_error()
      throw .malformed("the certificate's key")
    }
    let key = KeyHandle(owning: pointer)
    try key.checkStrength()
    guard let key = PublicKey(of: key) else { throw .malformed("the certificate's key") }
    return key
  }

  /// SHA-256 of `publicKey`.
  var keyDigest: [UInt8]? {
    if let known = handle.knownKeyDigest { return known }
    return handle.remembered(\.keyDigest) { (try? publicKey).map { SHA256.hash($0.der) } }
  }

  /// A hash of the subject name. Names that OpenSSL considers equal hash alike, but collisions are possible.
  var subjectHash: UInt {
    handle.knownSubjectHash ?? handle.remembered(\.subjectHash) { X509_subject_name_hash(handle.pointer) }
  }
  var issuerHash: UInt { X509_issuer_name_hash(handle.pointer) }

  public static func == (a: Certificate, b: Certificate) -> Bool { a.der == b.der }
  public func hash(into hasher: inout Hasher) { der.withUnsafeBytes { hasher.combine(bytes: $0) } }

  /// Converts an ASN.1 time to Unix seconds. It takes a closure, as the C type is opaque in OpenSSL 4 but a struct before.
  static func unixSeconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64? {
    var broken = tm()
    guard let time, ASN1_TIME_to_tm(time, &broken) == 1 else { return nil }
    return Int64(timegm(&broken))
  }

  private static func text(_ name: OpaquePointer?) -> String {
    PEMFile.withOutput(of: { cossl_print_name($0, name) }) { String(decoding: $0, as: UTF8.self) } ?? ""
  }
}

/// The names of a subject alternative name extension, copied out of OpenSSL.
struct AlternativeNames {
  private(set) var uris: [[UInt8]] = []
  private(set) var dns: [[UInt8]] = []
  private(set) var hasOthers = false

  /// Copies the names, and frees the OpenSSL object.
  init(taking names: OpaquePointer?) {
    guard let names else { return }
    defer { cossl_names_free(names) }
    for index in 0..<cossl_name_count(names) {
      var count: Int32 = 0
      guard let name = cossl_name_at(names, index), let bytes = cossl_name_bytes(name, &count) else {
        hasOthers = true
        continue
      }
      let value = Array(UnsafeBufferPointer(start: bytes, count: Int(count)))
      if cossl_name_is_uri(name) == 1 { uris.append(value) } else { dns.append(value) }
    }
  }
}
