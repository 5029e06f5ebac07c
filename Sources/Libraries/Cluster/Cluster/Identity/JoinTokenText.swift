import Consensus
import Membership
import Networking
import Primitives
import Transport

/// A join token in the text form that users copy. It holds the secret and the details needed to reach the cluster.
///
/// The secret is stored nowhere else. The Raft log holds a derived key that both sides prove, or a signed token's public key.
public struct JoinTokenText: Hashable, Sendable {
  public let id: JoinTokenID
  let secret: [UInt8]
  public let cluster: DNSLabel
  public let trustDomain: String
  /// Voters that the cluster should have.
  public let voters: Int
  /// The node-to-node, mesh, metrics and health ports, followed by the first outbound port.
  public let ports: [UInt16]
  /// The names and addresses of the members to contact when joining.
  public private(set) var contacts: [Seed]
  /// The remaining settings that must be the same on all nodes.
  public let common: Common
  /// In a signed token, the public key that verifies a control node's response.
  private var clusterKey: PublicKey?

  public struct Common: Hashable, Sendable {
    /// The DNS suffix of service names.
    public var domain = "cluster.local"
    /// If set, an object may affect other namespaces' traffic only for hosts of its own namespace.
    public var isolatesTenants = false
    /// Non-default certificate lifetimes, included because a node creates its CA before it has the log.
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

  /// The key that the Raft log stores for this token, against which a joining node authenticates.
  public var key: [UInt8] {
    HKDF.derive(material: secret, salt: Array(cluster.string.utf8), info: Array("mesh-node join token".utf8), count: 32)
  }
  package var linkToken: LinkToken {
    clusterKey.map { LinkToken(id: id.number, own: PrivateKey(seed: secret), cluster: $0) }
      ?? LinkToken(id: id.number, key: key)
  }

  /// Turns this into a signed token, and returns the part that the log stores. The cluster's response uses a separate key, so
  /// that one token holder cannot impersonate the cluster to another.
  public mutating func sign(sealingWith seal: SecretSeal, grant: WorkerGrant?, node: NodeName?) -> TokenTerms {
    let answerSeed = secureRandom(count: Self.secretBytes)
    clusterKey = PrivateKey(seed: answerSeed).publicKey
    return TokenTerms(
      publicKey: PrivateKey(seed: secret).publicKey.der, sealedAnswerSeed: seal.seal(answerSeed), grant: grant, node: node)
  }

  /// Moves the contact with this address to the front. Returns false if there is no such contact.
  public mutating func prefer(contactAt address: String) -> Bool {
    let withPort = try? SocketAddress(parsing: address)
    guard let ip = withPort?.ip ?? IPAddress(AddressForm.unbracketed(address)),
      let index = contacts.firstIndex(where: { $0.hosts.all.contains("\(ip)") }),
      withPort == nil || withPort?.port == contacts[index].address.port
    else { return false }
    contacts.insert(contacts.remove(at: index), at: 0)
    return true
  }

  /// The contacts, formatted for messages.
  public var contactList: String { contacts.map { "\($0.name) at \($0.address)" }.joined(separator: ", ") }

  /// `mesh1-` and then, in hexadecimal, the fields and the first four bytes of their SHA-256.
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
    writer.string(common.domain)
    writer.bool(common.isolatesTenants)
    for contact in contacts { writer.string(contact.hosts.second ?? "") }
    common.lifetimes.encode(to: &writer)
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
    // A stored token may end before any of the following sections. Only a signed token has the last.
    var common = Common()
    if !reader.isAtEnd {
      common.domain = try reader.string(max: 253)
      for label in common.domain.split(separator: ".", omittingEmptySubsequences: false) { _ = try DNSLabel(String(label)) }
      common.isolatesTenants = try reader.bool()
    }
    if !reader.isAtEnd {
      contacts = try contacts.map { contact -> Seed in
        let host = try reader.string(max: 64)
        guard host.isEmpty || IPAddress(host) != nil else { throw ByteError.malformed }
        return Seed(name: contact.name, address: contact.address, secondHost: host.isEmpty ? nil : host)
      }
    }
    self.contacts = contacts
    if !reader.isAtEnd { common.lifetimes = try ClusterSettings(from: &reader) }
    self.common = common
    if !reader.isAtEnd { clusterKey = try PublicKey(der: Array(reader.lengthPrefixed(max: TokenTerms.keyBytesMax))) }
    try reader.finish()
  }
}
