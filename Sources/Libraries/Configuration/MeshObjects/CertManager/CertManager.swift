import Primitives

/// The subset of cert-manager's API (`cert-manager.io`) that is needed to order certificates by ACME.
public enum CertManager {
  public static let group: String = "cert-manager.io"
  /// The namespace that holds the Secrets of ClusterIssuers.
  static let clusterNamespace: String = "cert-manager"

  /// An Issuer or a ClusterIssuer.
  public struct Issuer: Hashable, Sendable {
    public var acme: Account?
    /// Why this issuer cannot issue certificates, if it cannot.
    public var obstacle: String?
  }

  public struct Account: Hashable, Sendable {
    public var server: HTTPURL?
    public var email: String?
    public var key: SecretValue?
    public var generatesKey: Bool
    /// The CA certificates in PEM. Nil means the system's CAs.
    public var authorities: [UInt8]?
    public var binding: Binding?
    public var profile: String?
    public var preferredChain: String?
    public var asksForRenewalTimes: Bool
    public var solvers: [Solver]
  }

  /// External account binding (RFC 8555 7.3.4).
  public struct Binding: Hashable, Sendable {
    public var keyID: String
    public var key: SecretValue?
  }

  public struct SecretValue: Hashable, Sendable {
    public var name: String
    public var key: String?
  }

  public struct Solver: Hashable, Sendable {
    var selector: Selector
    /// A fixed delay that replaces the challenge's self-check.
    public var wait: Duration?
    public var method: Method
  }

  struct Selector: Hashable, Sendable {
    var labels: [String: String] = [:]
    var names: [String] = []
    var zones: [String] = []
  }

  public enum Method: Hashable, Sendable {
    /// HTTP-01 or TLS-ALPN-01.
    case gateway
    case dns(DNS)
  }

  public struct DNS: Hashable, Sendable {
    public var provider: Provider
    public var followsAliases: Bool
    public var resolvers: [NameServer]
  }

  public enum Provider: Hashable, Sendable {
    case update(DynamicUpdate)
    /// `config` is JSON.
    case hook(name: String, config: [UInt8]?)
    case unsupported(String)
  }

  /// RFC 2136.
  public struct DynamicUpdate: Hashable, Sendable {
    public var server: NameServer?
    public var keyName: String?
    public var algorithm: SignatureAlgorithm
    public var secret: SecretValue?
  }

  public enum SignatureAlgorithm: String, CaseIterable, Hashable, Sendable {
    case md5 = "HMACMD5"
    case sha1 = "HMACSHA1"
    case sha256 = "HMACSHA256"
    case sha512 = "HMACSHA512"
  }

  public struct NameServer: Hashable, Sendable, CustomStringConvertible {
    public let host: String
    public let port: UInt16

    public init(host: String, port: UInt16 = 53) {
      self.host = host
      self.port = port
    }
    public var description: String { AddressForm.hostPort(host, port) }
  }

  public struct Certificate: Hashable, Sendable {
    public var secretName: String
    var issuer: IssuerReference
    /// DNS names in lower case and IP addresses, sorted.
    public var names: [String]
    public var commonName: String?
    public var privateKey: KeyOptions
    public var renewBefore: Duration?
    public var renewBeforePercentage: Int?
    public var secretTemplate = SecretTemplate()
    /// The reason why this certificate cannot be ordered, if any.
    public var obstacle: String?
  }

  public struct SecretTemplate: Hashable, Sendable {
    public var labels: [String: String] = [:]
    public var annotations: [String: String] = [:]
  }

  struct IssuerReference: Hashable, Sendable {
    var name: String
    var isOfCluster: Bool
    /// Whether the issuer belongs to another API group, such as a cloud's private CA.
    var isExternal: Bool = false

    func key(from namespace: String) -> ObjectKey {
      if isOfCluster { return ObjectKey(kind: .clusterIssuer, namespace: "", name: name) }
      return ObjectKey(kind: .issuer, namespace: namespace, name: name)
    }
  }

  public struct KeyOptions: Hashable, Sendable {
    public var algorithm: KeyAlgorithm = .rsa
    public var bits: Int = 2048
    public var isPKCS8: Bool = false
    public var rotates: Bool = true
  }

  public enum KeyAlgorithm: String, CaseIterable, Hashable, Sendable {
    case rsa = "RSA"
    case ecdsa = "ECDSA"
    case ed25519 = "Ed25519"
  }
}

extension CertManager.Account {
  /// The position of the solver for a name, by cert-manager's precedence: an exact name, then the longest zone, then most labels.
  public func solver(for name: String, labels: [String: String]) -> Int? {
    var best: (position: Int, rank: (Int, Int, Int))?
    for (position, solver) in solvers.enumerated() {
      let selector = solver.selector
      // ACME CAs validate wildcards only by DNS-01, and never validate IP addresses that way.
      let isUnsuitable: Bool = solver.method == .gateway ? name.hasPrefix("*.") : AddressForm.isAddress(name)
      if isUnsuitable { continue }
      let zone = selector.zones.filter { name == $0 || name.hasSuffix(".\($0)") }.map(\.utf8.count).max()
      guard Labels.match(selector.labels, labels), selector.names.isEmpty || selector.names.contains(name),
        selector.zones.isEmpty || zone != nil
      else { continue }
      let rank = (selector.names.isEmpty ? 0 : 1, zone ?? 0, selector.labels.count)
      if best.map({ rank > $0.rank }) ?? true { best = (position, rank) }
    }
    return best?.position
  }
}

extension ConfigLimits {
  /// Names of one certificate: the most that Let's Encrypt takes.
  static let certificateNamesMax: Int = 100
  /// The most certificates that a cluster manages. One node reads all their records at every step of every order.
  static let managedCertificatesMax: Int = 1_000
  /// The size limit of a hook's `config`, which is written to its input in one piece.
  static let hookConfigBytesMax: Int = 16 * 1024
}
