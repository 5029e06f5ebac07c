import Networking
import Primitives
import Synchronization

/// This node's own certificate authority: a key that never leaves the host, and the certificate that the other nodes trust.
///
/// The certificate is renewed halfway through its lifetime. The name and the key stay the same, so everything that the CA has
/// signed verifies under both certificates. The node switches to the new certificate once it is in the Raft log, or at once if
/// the old one is about to expire or not yet valid.
public final class NodeCA: Sendable {
  public let trustDomain: String
  /// A message for the operator if a damaged file was replaced at start-up.
  public let repair: String?
  private let directory: String
  private let lifetime: Int64
  private let signer: Mutex<CertificateSigner>
  private let operators = Mutex<OperatorCA?>(nil)

  /// Loads the CA from a data directory, or creates one. A CA that is not currently valid is renewed at once.
  ///
  /// - Parameter logged: this node's CA certificates in the Raft log. The latest with the right key replaces a damaged file.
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
    let loggedCopy = logged.filter { (try? $0.publicKey) == key.publicKey }.max { $0.notAfter < $1.notAfter }
    let signer: CertificateSigner
    if let first = chain.first, Self.prefersFile(chain, to: loggedCopy), (try? first.publicKey) == key.publicKey {
      // A CA signed by an operator's root is sent as an intermediate with the certificates that it issues.
      signer = try CertificateSigner(certificate: first, key: key, intermediates: chain.count > 1 ? chain : [])
      repair = nil
    } else {
      // The file is missing, damaged or for another key. Restore it from the log, or make a new certificate. If only another
      // key's certificate exists, it is the key that is wrong.
      guard loggedCopy != nil || chain.isEmpty else { throw lost }
      signer =
        try loggedCopy.map { try CertificateSigner(certificate: $0, key: key) }
        ?? CertificateSigner.selfSigned(trustDomain: trustDomain, node: node, key: key, now: now, lifetime: seconds)
      let event = fileExists(path) ? DamagedFile.setAside(path, because: "it holds no certificate of this node's CA") : nil
      repair = event.map { "\($0); this node has written it again" }
      try replaceFile(path, with: signer.certificate.pem, mode: 0o644)
    }
    self.signer = Mutex(signer)
    _ = try renewIfInvalid(at: now)
  }

  /// Whether to use the chain from the disk instead of the log's copy. A lone certificate whose own signature fails is damaged,
  /// and gives way if the log has a different one.
  private static func prefersFile(_ chain: [Certificate], to loggedCopy: Certificate?) -> Bool {
    guard let first = chain.first else { return false }
    return first.isSelfSigned || chain.count > 1 || first == loggedCopy || loggedCopy == nil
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

  /// The key with which this node signs its workloads' tokens.
  public var key: PrivateKey { signer.withLock { $0.key } }

  /// The operator's CA, which signs instead of this one once all nodes trust it.
  public var operatorAuthority: OperatorCA? {
    get { operators.withLock { $0 } }
    set { operators.withLock { $0 = newValue } }
  }

  // MARK: Renewal

  /// Whether the certificate has to be renewed now, and by whom.
  public enum Renewal: Sendable {
    case notDue
    /// This renewed certificate must be committed to the log, after which `use` switches to it.
    case due(Certificate)
    /// The CA was signed by an operator's root, so only the operator can renew it.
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

  /// Renews a CA certificate that is about to expire or not yet valid. It does not wait for Raft, which the invalid certificate
  /// may make unreachable. Returns false if nothing changed.
  public func renewIfInvalid(at now: Int64) throws(CertificateError) -> Bool {
    let present = signer.withLock { $0 }
    let margin = min(Self.marginSecondsMax, lifetime / 4)
    let needsRenewal: Bool = !present.certificate.isValid(at: now) || present.certificate.notAfter - now <= margin
    guard needsRenewal, let renewed = try present.renewed(now: now, lifetime: lifetime) else { return false }
    replaceSigner(by: renewed)
    return true
  }

  /// The expiry margin. It exceeds that of the node's certificate, which cannot outlive its CA.
  private static let marginSecondsMax: Int64 = 10

  private func replaceSigner(by renewed: CertificateSigner) {
    // A failed write on a full disk is harmless: the next start renews the stored certificate again.
    CertificateWriter.write([renewed.certificate], to: Self.certificatePath(directory))
    signer.withLock { $0 = renewed }
  }

  /// Switches to this CA's latest certificate that the cluster trusts. Returns false if it is already in use.
  public func use(trusted: [Certificate]) throws -> Bool {
    let present = signer.withLock { $0 }
    let renewals = trusted.filter { $0.notAfter > present.certificate.notAfter && $0.isRenewal(of: present.certificate) }
    guard let latest = renewals.max(by: { $0.notAfter < $1.notAfter }) else { return false }
    replaceSigner(by: try present.replacing(latest))
    return true
  }

  /// Issues a certificate chain for a server or client that has no SPIFFE id.
  public func issue(
    to key: PublicKey, subject: NamedSubject, now: Int64, lifetime: Duration
  ) throws(CertificateError) -> [Certificate] {
    let signer = signer.withLock { $0 }
    return try signer.issue(to: key, subject: subject, now: now, lifetime: Int64(lifetime.inSeconds))
  }

  /// Issues a leaf for the request's key and the given identity. The chain excludes this CA's own certificate.
  ///
  /// - Parameter mark: identifies the requesting node. Nil for this node itself, whose certificate is valid only as long as this CA is.
  public func issue(
    for request: CertificateSigningRequest, identity: SPIFFEID, now: Int64, lifetime: Duration, mark: NodeMark? = nil
  ) throws(CertificateError) -> [Certificate] {
    let signer = signer.withLock { $0 }
    return [try signer.issue(for: request, identity: identity, now: now, lifetime: Int64(lifetime.inSeconds), mark: mark)]
      + signer.intermediates
  }
}
