import Primitives

@testable import Consensus

/// Commands of every kind, whose lists and texts are short, at their limit or one past it.
struct DrawnCommands {
  private var random: SeededGenerator
  private let node: NodeName
  private let label: DNSLabel

  init(seed: UInt64) throws {
    random = SeededGenerator(seed: seed)
    node = try NodeName("n2")
    label = try DNSLabel("team")
  }

  mutating func oneOfEach() throws -> [ControlCommand] {
    guard let id = ClusterID(bytes: [UInt8](repeating: 1, count: ClusterID.byteCount)), let address = ServiceAddress(host: 1)
    else { throw ByteError.malformed }
    let allocation = AddressAllocation(host: text(ControlLimits.keyFieldBytesMax), address: address)
    let mark = SecretFingerprint(check: bytes(SecretFingerprint.checkBytes))
    let secret = SecretChange(from: mark.check, check: mark.check, former: bytes(ControlLimits.formerSecretBytesMax))
    let certificate = bytes(CertificateLimits.bytesMax)
    let others: [ControlCommand] = [
      .noop,
      .assignRole(RoleGrant(role: .discovery, holder: node, epoch: epoch(), at: 1, reason: note())),
      .releaseRole(.discovery, epoch()),
      .addTrustAnchor(node: node, certificate: certificate),
      .removeTrustAnchor(fingerprint: Digest(of: certificate), epoch: epoch()),
      .allocateAddresses(list(allocation, ControlLimits.allocationsMax), epoch: .zero),
      .freeAddresses(list(random.index(below: 3) == 0 ? "Ä" : "a", ControlLimits.allocationsMax), epoch: .zero),
      .admitNode(admitted()),
      .forgetNode(node),
      .createToken(token()),
      .revokeToken(JoinTokenID(.max)),
      .joinByToken(TokenJoin(token: JoinTokenID(1), node: admitted(), certificate: certificate, at: 1)),
      .setDesiredState(node, .active),
      .transferRole(.discovery, to: node),
      .addGossipKey(GossipKey(id: UInt8(size(2)), bytes: bytes(GossipKey.byteCount))),
      .identify(ClusterIdentity(id: id, secret: mark)),
      .changeSecret(secret),
      .changeSettings(ClusterSettings([.voters: UInt64(size(7))])),
    ]
    return transactions().map(ControlCommand.configuration) + others + rights().map(ControlCommand.changeRights)
  }

  private mutating func transactions() -> [ObjectTransaction] {
    let keys = (0..<size(ControlLimits.changesMax)).map { RecordKey(group: "", kind: "", namespace: "", name: "\($0)") }
    let long = RecordKey(group: "", kind: "", namespace: "", name: text(ControlLimits.keyFieldBytesMax))
    var all = (0..<5).map { _ in
      ObjectTransaction(puts: [], id: TransactionID(high: 2, low: random.next()), epoch: .zero, author: "test")
    }
    all[0].puts = keys.map { ObjectPut(key: $0, bytes: [1]) }
    all[1].deletes = keys
    all[2].puts = [ObjectPut(key: long, bytes: [1])]
    all[2].author = note()
    all[3].auxiliary = AuxiliaryChange()
    all[3].auxiliary?.deletes = keys
    all[4].auxiliary = AuxiliaryChange()
    all[4].auxiliary?.puts = [ObjectPut(key: keys[0], bytes: bytes(ControlLimits.objectBytesMax))]
    return all
  }

  private mutating func rights() -> [RightsChange] {
    let grant = WorkerGrant(list(WorkerGrant.Entry(namespace: label), WorkerGrant.entriesMax))
    let record = KubeconfigRecord(
      id: "id", user: note(), role: "view", readsSecrets: false, namespaces: list(label, KubeconfigRecord.namespacesMax),
      node: node, createdAt: 1, expiresAt: nil)
    return [
      .harden(false), .grant(node, grant), .recordKubeconfig(record, confining: true), .revokeKubeconfig(note()),
      .releaseNamespace(label),
      .createToken(token(), TokenTerms(publicKey: bytes(TokenTerms.keyBytesMax), sealedAnswerSeed: [1], grant: grant)),
      .expectWorkers(controlKey: bytes(TokenTerms.keyBytesMax), listed: list(node, Admissions.namesMax)),
    ]
  }

  private mutating func token() -> JoinToken {
    JoinToken(
      id: JoinTokenID(1), verifier: bytes(JoinToken.verifierBytes), createdAt: 1, expiresAt: 2,
      uses: UInt32(size(Int(ControlLimits.tokenUsesMax))), author: note())
  }

  private mutating func admitted() -> AdmittedNode {
    AdmittedNode(
      name: node, address: text(ControlLimits.addressBytesMax), locality: text(ControlLimits.addressBytesMax), canIssue: true)
  }

  private mutating func size(_ limit: Int) -> Int { [1, limit, limit + 1][random.index(below: 3)] }
  private mutating func list<Item>(_ item: Item, _ limit: Int) -> [Item] { Array(repeating: item, count: size(limit)) }
  private mutating func bytes(_ limit: Int) -> [UInt8] { list(7, limit) }
  private mutating func text(_ limit: Int) -> String { String(repeating: "a", count: size(limit)) }
  private mutating func note() -> String { text(ControlLimits.noteBytesMax) }
  private mutating func epoch() -> RoleEpoch { RoleEpoch(UInt64(size(Int(RaftLimits.numberMax)))) }
}
