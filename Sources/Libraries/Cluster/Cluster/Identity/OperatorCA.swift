import Consensus
import Membership
import Networking
import Primitives

/// A certificate authority that an operator brings, in the files that Istio reads (`cacerts`). All control nodes have it, as any of them
/// may hold the certificate-authority role. Worker nodes have its certificates only.
public struct OperatorCA: Sendable {
  public enum File: String, CaseIterable, Sendable {
    case certificate = "ca-cert.pem"
    case key = "ca-key.pem"
    case root = "root-cert.pem"
    case chain = "cert-chain.pem"
  }

  /// A hello has room for two of this size.
  private static let exchangedBytesMax: Int = 4096

  /// Identifies this CA in the nodes' registry entries. It is never 0.
  public let id: UInt64
  public let roots: [Certificate]
  public let certificate: Certificate
  /// What peers need between a leaf and a root.
  private let intermediates: [Certificate]
  /// Nil on a worker node.
  private let signer: CertificateSigner?

  /// Loads the CA, and checks that its certificates will verify under its roots.
  ///
  /// - Parameters:
  ///   - files: the contents of each file by name. The chain file may be missing if there are no intermediates.
  ///   - now: seconds since 1970.
  ///   - hasKey: false if the files lack the private key, as `publicFiles` do.
  public init(files: [String: [UInt8]], now: Int64, hasKey: Bool = true) throws(FileError) {
    func content(_ file: File) throws(FileError) -> [UInt8] {
      guard let bytes = files[file.rawValue], !bytes.isEmpty else {
        throw FileError(
          "\(file.rawValue) is missing; an authority has \(File.allCases.map(\.rawValue).joined(separator: ", "))")
      }
      return bytes
    }
    func certificates(_ file: File) throws(FileError) -> [Certificate] {
      let bytes = try content(file)
      do { return try Certificate.parse(pem: bytes) } catch { throw FileError("\(file.rawValue): \(error)") }
    }
    guard let certificate = try certificates(.certificate).first else {
      throw FileError("\(File.certificate.rawValue) is empty")
    }
    let roots = try certificates(.root)
    let hasChainFile: Bool = files[File.chain.rawValue]?.isEmpty == false
    let listedInChain: [Certificate] = hasChainFile ? try certificates(.chain) : []
    let key = hasKey ? try Self.key(content(.key)) : nil
    try Self.check(certificate, File.certificate.rawValue, now)
    for root in roots { try Self.check(root, File.root.rawValue, now) }
    let chain = Self.chain(from: certificate, through: listedInChain, to: roots)
    do throws(CertificateError) {
      signer = if let key { try CertificateSigner(certificate: certificate, key: key, intermediates: chain) } else { nil }
    } catch {
      let words = error == .keyMismatch ? "it is not the key of the certificate in \(File.certificate.rawValue)" : "\(error)"
      throw FileError("\(File.key.rawValue): \(words)")
    }
    self.roots = roots
    self.certificate = certificate
    intermediates = chain
    let digest = SHA256.hash(certificate.der + roots.flatMap(\.der))
    id = max(1, digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    try tryOut(chain, now)
    try checkSize()
  }

  /// The CA's certificates, re-encoded because the original files may also contain a private key.
  public var publicFiles: [String: [UInt8]] {
    [
      File.certificate.rawValue: certificate.pem, File.root.rawValue: roots.flatMap(\.pem),
      File.chain.rawValue: intermediates.flatMap(\.pem),
    ]
  }

  private static func key(_ pem: [UInt8]) throws(FileError) -> PrivateKey {
    do { return try PrivateKey(pem: pem) } catch { throw FileError("\(File.key.rawValue): \(error)") }
  }

  /// Throws if the CA's certificates do not fit the messages in which nodes exchange their chains and roots. No node could renew
  /// its certificate under such a CA.
  private func checkSize() throws(FileError) {
    if let large = above.first(where: { $0.der.count > Self.exchangedBytesMax }) {
      throw FileError(
        "the certificate of \(large.subject) has \(large.der.count) bytes, and nodes exchange only those of up to "
          + "\(Self.exchangedBytesMax); issue it with fewer names or constraints")
    }
    // A node's own certificate repeats the name of its issuer.
    let chainBytes: Int = intermediates.reduce(certificate.subject.utf8.count) { $0 + $1.der.count }
    guard chainBytes <= RegistryLimits.authorityChainBytesMax else {
      throw FileError(
        "\(File.chain.rawValue): the chain takes \(chainBytes) bytes, and a node can show at most "
          + "\(RegistryLimits.authorityChainBytesMax); use a shorter chain")
    }
  }

  private static func check(_ certificate: Certificate, _ file: String, _ now: Int64) throws(FileError) {
    guard certificate.isAuthority else {
      throw FileError("\(file): the certificate of \(certificate.subject) is not that of an authority (CA:TRUE)")
    }
    guard certificate.notAfter > now else { throw FileError("\(file): the certificate of \(certificate.subject) has expired") }
    guard certificate.notBefore <= now else {
      throw FileError("\(file): the certificate of \(certificate.subject) is not valid yet; compare the clocks")
    }
  }

  /// Builds the intermediate chain, starting with the signing certificate unless that is a root. The file may list the
  /// certificates in any order, with or without the root.
  private static func chain(
    from certificate: Certificate, through others: [Certificate], to roots: [Certificate]
  ) -> [Certificate] {
    guard !roots.contains(certificate) else { return [] }
    var chain = [certificate]
    // Add the issuer of the last certificate, until a root has issued that one or its issuer is not among the others.
    while let last = chain.last, chain.count < TLSLimits.chainCertificatesMax - 1,
      !roots.contains(where: { last.isIssued(by: $0) }),
      let next = others.first(where: { last.isIssued(by: $0) && !chain.contains($0) && !roots.contains($0) })
    {
      chain.append(next)
    }
    return chain
  }

  /// Issues a test certificate and verifies it as a peer would.
  private func tryOut(_ chain: [Certificate], _ now: Int64) throws(FileError) {
    guard let signer, let identity = try? SPIFFEID(parsing: "spiffe://trial/ns/trial/sa/trial") else { return }
    do throws(CertificateError) {
      let leaf = try signer.issue(to: PrivateKey.generate().publicKey, identity: identity, now: now, lifetime: 60)
      let bundle = try TrustBundle(trustDomain: "trial", authorities: roots, version: 0)
      for role in [PeerRole.server, .client] { _ = try bundle.verify(chain: [leaf] + signer.intermediates, at: now, as: role) }
    } catch {
      guard error == .unknownAuthority else {
        throw FileError("peers would refuse what \(File.certificate.rawValue) signs: \(error)")
      }
      let last = chain.last ?? certificate
      throw FileError(
        "\(File.chain.rawValue) is not complete: the certificate of \(last.issuer), which signed that of \(last.subject), is "
          + "neither there nor in \(File.root.rawValue)")
    }
  }

  /// Issues a certificate, and returns it with its intermediates.
  public func issue(
    for request: CertificateSigningRequest, identity: SPIFFEID, now: Int64, lifetime: Duration, mark: NodeMark?
  ) throws(CertificateError) -> [Certificate] {
    guard let signer else { throw .refused("a worker node has no key of the operator's authority") }
    let lifetime = Int64(lifetime.inSeconds)
    // A certificate must not outlive any certificate in its issuing chain.
    let rest = above.map { $0.notAfter - now }.min() ?? lifetime
    return [
      try signer.issue(for: request, identity: identity, now: now, lifetime: min(lifetime, rest), mark: mark)
    ] + signer.intermediates
  }

  /// This CA's certificate, its intermediates and their root, all of which must be valid for the certificates it issues to
  /// verify.
  public var above: [Certificate] {
    let chain = intermediates.isEmpty ? [certificate] : intermediates
    return chain + roots.filter { chain.last?.isIssued(by: $0) == true && !chain.contains($0) }
  }

  /// Whether it has signed the certificate.
  public func hasIssued(_ certificate: Certificate) -> Bool { certificate.isIssued(by: self.certificate) }
}

extension OperatorCA {
  /// The key of the Secret that holds the operator's CA, as in Istio.
  public static let secret = RecordKey(group: "", kind: "Secret", namespace: "istio-system", name: "cacerts")
}

/// The operator CA roots stored on disk, because a starting node must trust its peers before it can sync with them.
public struct OperatorRoots: Sendable {
  private let path: String
  public init(in pki: String) { path = "\(pki)/operator-roots-cert.pem" }

  public var certificates: [Certificate] { fileExists(path) ? (try? Certificate.load(path))?.filter(\.isAuthority) ?? [] : [] }

  public func keep(_ roots: [Certificate]) throws {
    guard fileExists(path) || !roots.isEmpty else { return }
    try replaceFile(path, with: roots.flatMap(\.pem), mode: 0o644)
  }
}
