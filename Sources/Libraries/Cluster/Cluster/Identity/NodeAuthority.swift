import Networking
import Primitives
import Synchronization

/// This node's own certificate authority: a key that never leaves the host, and the certificate that the others trust.
///
/// The certificate is renewed when half of its life is over, for the same name and key, so that what it has signed stays good under
/// either. The new one is used once the log has it, or when the old one is of no use any more.
public final class NodeAuthority: Sendable {
  public let trustDomain: String
  /// Tells of a damaged file that was replaced at the start.
  public let repair: String?
  private let directory: String
  private let lifetime: Int64
  private let signer: Mutex<CertificateSigner>
  private let operators = Mutex<OperatorAuthority?>(nil)

  /// Loads the authority of a data directory, or makes one. One that is not valid now is renewed at once.
  ///
  /// - Parameter logged: its certificates in the log, of which one replaces a damaged file.
  public init(
    directory: String, trustDomain: String, node: NodeName, now: Int64, lifetime: Duration, logged: [Certificate] = []
  ) throws {
    let keyPath = "\(directory)/ca-key.pem"
    let path = Self.certificatePath(directory)
    let seconds = Int64(lifetime.inSeconds)
    self.trustDomain = trustDomain
    self.directory = directory
    self.lifetime = seconds
    let lost = FileError(
      "\(keyPath): the key of this node's CA is lost or damaged; bring the file back from a copy, or \(StorageError.lostDisk)")
    if !fileExists(keyPath), fileExists(path) { throw lost }
    guard let key = try fileExists(keyPath) ? StoredKey.load(keyPath) : StoredKey.make(keyPath) else { throw lost }
    let chain = try Self.load(path)
    let copy = logged.filter { (try? $0.publicKey) == key.publicKey }.max { $0.notAfter < $1.notAfter }
    let signer: CertificateSigner
    if let first = chain.first, first.isSelfSigned || chain.count > 1 || first == copy || copy == nil,
      (try? first.publicKey) == key.publicKey
    {
      // An authority that an operator's root signed travels with its certificates.
      signer = try CertificateSigner(certificate: first, key: key, intermediates: chain.count > 1 ? chain : [])
      repair = nil
    } else {
      guard copy != nil || chain.isEmpty else { throw lost }
      signer =
        try copy.map { try CertificateSigner(certificate: $0, key: key) }
        ?? CertificateSigner.selfSigned(trustDomain: trustDomain, node: node, key: key, now: now, lifetime: seconds)
      let event = fileExists(path) ? DamagedFile.setAside(path, because: "it holds no certificate of this node's CA") : nil
      repair = event.map { "\($0); this node has written it again" }
      try replaceFile(path, with: signer.certificate.pem, mode: 0o644)
    }
    self.signer = Mutex(signer)
    _ = try renewIfInvalid(at: now)
  }

  private static func certificatePath(_ directory: String) -> String { "\(directory)/ca-cert.pem" }

  /// Empty when the file is missing or damaged.
  private static func load(_ path: String) throws -> [Certificate] {
    do { return fileExists(path) ? try Certificate.load(path) : [] } catch {
      if case .file = error { throw error }
      return []
    }
  }

  public var certificate: Certificate { signer.withLock { $0.certificate } }

  /// With which this node signs tokens of its workloads.
  public var key: PrivateKey { signer.withLock { $0.key } }

  /// The authority that signs in its place, once all nodes trust that.
  public var operatorAuthority: OperatorAuthority? {
    get { operators.withLock { $0 } }
    set { operators.withLock { $0 = newValue } }
  }

  // MARK: Renewal

  /// Whether the certificate has to be renewed now, and by whom.
  public enum Renewal: Sendable {
    case notDue
    /// The log has to take in this one, which `use` then takes.
    case due(Certificate)
    /// Only the operator whose root has signed it can renew it.
    case operatorsTask
  }

  public func renewal(at now: Int64) throws(CertificateError) -> Renewal {
    let signer = signer.withLock { $0 }
    let certificate = signer.certificate
    let rest = certificate.notAfter - now
    guard rest < lifetime / 2 else { return .notDue }
    if let renewed = try signer.renewed(now: now, lifetime: lifetime) { return .due(renewed.certificate) }
    return rest < (certificate.notAfter - certificate.notBefore) / 5 ? .operatorsTask : .notDue
  }

  /// Renews a certificate that is about to expire or not valid yet without waiting for the log, which may be out of reach for that very
  /// reason; false when nothing has changed.
  public func renewIfInvalid(at now: Int64) throws(CertificateError) -> Bool {
    let present = signer.withLock { $0 }
    let margin = min(Self.marginSecondsMax, lifetime / 4)
    guard !present.certificate.isValid(at: now) || present.certificate.notAfter - now <= margin,
      let renewed = try present.renewed(now: now, lifetime: lifetime)
    else { return false }
    replaceSigner(by: renewed)
    return true
  }

  /// More than that of the node's certificate, which cannot outlast its authority.
  private static let marginSecondsMax: Int64 = 10

  private func replaceSigner(by renewed: CertificateSigner) {
    // Also on a full disk: the next start renews the stored certificate again.
    CertificateWriter.write([renewed.certificate], to: Self.certificatePath(directory))
    signer.withLock { $0 = renewed }
  }

  /// Signs with the latest certificate of this authority that the cluster trusts; false when that is the present one.
  public func use(trusted: [Certificate]) throws -> Bool {
    let present = signer.withLock { $0 }
    let own = trusted.filter { $0.notAfter > present.certificate.notAfter && $0.isRenewal(of: present.certificate) }
    guard let latest = own.max(by: { $0.notAfter < $1.notAfter }) else { return false }
    replaceSigner(by: try present.replacing(latest))
    return true
  }

  /// A chain for a server or client outside the mesh's identities.
  public func issue(
    to key: PublicKey, subject: NamedSubject, now: Int64, lifetime: Duration
  ) throws(CertificateError) -> [Certificate] {
    let signer = signer.withLock { $0 }
    return try signer.issue(to: key, subject: subject, now: now, lifetime: Int64(lifetime.inSeconds))
  }

  /// A leaf for the request's key and the identity given; the chain without this authority's own certificate.
  ///
  /// - Parameter mark: the node that asks; nil for this one, whose certificate ends with this authority.
  public func issue(
    for request: CertificateSigningRequest, identity: SPIFFEID, now: Int64, lifetime: Duration, mark: NodeMark? = nil
  ) throws(CertificateError) -> [Certificate] {
    let signer = signer.withLock { $0 }
    return [try signer.issue(for: request, identity: identity, now: now, lifetime: Int64(lifetime.inSeconds), mark: mark)]
      + signer.intermediates
  }
}
