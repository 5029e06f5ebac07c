import Consensus
import Membership
import Networking
import Primitives
import Transport

/// A join token as people carry it: the secret, and what a node needs to know to reach the cluster.
///
/// The secret stands nowhere else. The log keeps what is derived from it, which is what both sides prove to each other; of a
/// signed token it keeps the public key.
public struct JoinTokenText: Hashable, Sendable {
  public let id: JoinTokenID
  let secret: [UInt8]
  public let cluster: DNSLabel
  public let trustDomain: String
  /// Voters that the cluster should have.
  public let voters: Int
  /// Ports of link, mesh, metrics, health, and the first outbound one.
  public let ports: [UInt16]
  /// Nodes to ask, by name and address of their link.
  public private(set) var contacts: [Seed]
  /// What else all nodes have to have in common.
  public let common: Common
  /// In a signed token: checks the answer of a control node.
  private var clusterKey: PublicKey?

  public struct Common: Hashable, Sendable {
    /// What names of services end in.
    public var domain = "cluster.local"
    /// Objects may not direct what other namespaces send to hosts that are not their own namespace's.
    public var isolatesTenants = false
    /// Lifetimes of certificates that are not the default: a node makes its authority before it has the log.
    public var lifetimes = ClusterSettings()

    public init() {}
  }

  private static let prefix = "mesh1-"
  private static let secretBytes = 32
  private static let portCount = 5

  /// A new token with a random secret.
  public init(
    cluster: DNSLabel, trustDomain: String, voters: Int, ports: [UInt16], contacts: [Seed], common: Common = Common()
  ) {
    id = JoinTokenID(secureRandom(count: 8).reduce(0) { $0 << 8 | UInt64($1) })
    secret = secureRandom(count: Self.secretBytes)
    self.cluster = cluster
    self.trustDomain = trustDomain
    self.voters = voters
    self.ports = ports
    self.contacts = Array(contacts.prefix(ClusterLimits.tokenContactsMax))
    self.common = common
  }

  /// What the log keeps and links prove.
  public var key: [UInt8] {
    HKDF.derive(material: secret, salt: Array(cluster.string.utf8), info: Array("mesh-node join token".utf8), count: 32)
  }
  public var linkToken: LinkToken {
    clusterKey.map { LinkToken(id: id.number, own: PrivateKey(seed: secret), cluster: $0) }
      ?? LinkToken(id: id.number, key: key)
  }

  /// Makes it a token that is proved by signatures, and returns what the log keeps of it. The answer has a key of its own, so that one
  /// holder of the token cannot pose as the cluster to another.
  public mutating func sign(sealingWith seal: SecretSeal, grant: WorkerGrant?, node: NodeName?) -> TokenTerms {
    let answerSeed = secureRandom(count: Self.secretBytes)
    clusterKey = PrivateKey(seed: answerSeed).publicKey
    return TokenTerms(
      publicKey: PrivateKey(seed: secret).publicKey.der, sealedAnswerSeed: seal.seal(answerSeed), grant: grant, node: node)
  }

  /// Asks the contact at that address first; false when there is none.
  public mutating func prefer(contactAt address: String) -> Bool {
    let withPort = try? SocketAddress(parsing: address)
    guard let ip = withPort?.ip ?? IPAddress(AddressForm.unbracketed(address)),
      let index = contacts.firstIndex(where: { $0.hosts.all.contains("\(ip)") }),
      withPort == nil || withPort?.port == contacts[index].address.port
    else { return false }
    contacts.insert(contacts.remove(at: index), at: 0)
    return true
  }

  /// The contacts in words.
  public var contactList: String { contacts.map { "\($0.name) at \($0.address)" }.joined(separator: ", ") }

  public var text: String {
    var writer = ByteWriter(reserving: 256)
    writer.uint64(id.number)
    writer.raw(secret)
    writer.string(cluster.string)
    writer.string(trustDomain)
    writer.count(voters)
    for port in ports { writer.uint16(port) }
    writer.count(contacts.count)
    for contact in contacts {
      writer.string(contact.name.string)
      writer.string(contact.address.host)
      writer.uint16(contact.address.port)
    }
    let isDualStack = contacts.contains { $0.hosts.second != nil }
    // Left out where it is as everywhere, so that versions before this can read the token.
    let hasLifetimes = !common.lifetimes.isEmpty || clusterKey != nil
    if common != Common() || isDualStack || hasLifetimes {
      writer.string(common.domain)
      writer.bool(common.isolatesTenants)
    }
    for contact in contacts where isDualStack || hasLifetimes { writer.string(contact.hosts.second ?? "") }
    if hasLifetimes { common.lifetimes.encode(to: &writer) }
    if let clusterKey { writer.lengthPrefixed(clusterKey.der) }
    let check = SHA256.hash(writer.bytes).prefix(4)
    return Self.prefix + hexString(writer.bytes + check)
  }

  /// Reads a token; the error says what is wrong with it in words.
  public init(parsing text: String) throws(FileError) {
    let blank: (UInt8) -> Bool = { $0 == ASCII.space || (ASCII.tab...ASCII.carriageReturn).contains($0) }
    // A token may be wrapped over lines, and followed by the advice that `token create` prints.
    let lines = text.utf8.split(separator: ASCII.newline).map { $0.filter { !blank($0) } }
    let digits = Array(lines.prefix { !$0.starts(with: "Token".utf8) }.joined())
    guard digits.count <= ClusterLimits.tokenTextBytesMax, digits.starts(with: Self.prefix.utf8),
      let bytes = Self.bytes(of: digits.dropFirst(Self.prefix.utf8.count)), bytes.count > 4,
      SHA256.hash(Array(bytes.dropLast(4))).prefix(4).elementsEqual(bytes.suffix(4))
    else { throw FileError("the join token is not whole; copy all of it, or make a new one with: mesh-node token create") }
    do { self = try Self(reading: Array(bytes.dropLast(4))) } catch {
      throw FileError("the join token was made by another version of mesh-node; make a new one with: mesh-node token create")
    }
  }

  private static func bytes(of digits: ArraySlice<UInt8>) -> [UInt8]? {
    let values = digits.filter(ASCII.isLowerAlphanumeric).compactMap(ASCII.hexValue)
    guard values.count == digits.count, values.count.isMultiple(of: 2) else { return nil }
    return stride(from: 0, to: values.count, by: 2).map { values[$0] << 4 | values[$0 + 1] }
  }

  private init(reading bytes: [UInt8]) throws {
    var reader = ByteReader(bytes)
    id = JoinTokenID(try reader.uint64())
    secret = Array(try reader.bytes(count: Self.secretBytes))
    cluster = try DNSLabel(reader.string(max: DNSLabel.bytesMax))
    trustDomain = try reader.string(max: 255)
    try SPIFFEID.checkTrustDomain(trustDomain.utf8)
    voters = try reader.count(max: 7)
    ports = try (0..<Self.portCount).map { _ in try reader.uint16() }
    var contacts: [Seed] = []
    for _ in 0..<(try reader.count(max: ClusterLimits.tokenContactsMax)) {
      let name = try NodeName(reader.string(max: NodeName.bytesMax))
      let host = try reader.string(max: 64)
      guard IPAddress(host) != nil else { throw ByteError.malformed }
      contacts.append(Seed(name: name, address: NodeAddress(host: host, port: try reader.uint16())))
    }
    var common = Common()
    if !reader.isAtEnd {
      common.domain = try reader.string(max: 253)
      for label in common.domain.split(separator: ".", omittingEmptySubsequences: false) { _ = try DNSLabel(String(label)) }
      common.isolatesTenants = try reader.bool()
    }
    self.contacts =
      try reader.isAtEnd
      ? contacts
      : contacts.map { contact in
        let host = try reader.string(max: 64)
        guard host.isEmpty || IPAddress(host) != nil else { throw ByteError.malformed }
        return Seed(name: contact.name, address: contact.address, secondHost: host.isEmpty ? nil : host)
      }
    if !reader.isAtEnd { common.lifetimes = try ClusterSettings(from: &reader) }
    self.common = common
    if !reader.isAtEnd { clusterKey = try PublicKey(der: Array(reader.lengthPrefixed(max: TokenTerms.keyBytesMax))) }
    try reader.finish()
  }
}
