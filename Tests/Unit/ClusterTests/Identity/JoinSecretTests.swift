import Consensus
import Membership
import Primitives
import Testing

@testable import Cluster

/// The join secret on disk, what is sealed with it, and its change.
struct JoinSecretTests {
  private let text = "5b1f0c6e9d2a47f8b3c4d5e6f7081920"
  private var cluster: DNSLabel { get throws { try DNSLabel("shop") } }

  private func write(_ bytes: [UInt8], to path: String) throws { try replaceFile(path, with: bytes, mode: 0o600) }
  private func mark(_ secret: JoinSecret) throws -> SecretFingerprint {
    SecretFingerprint(check: SecretSeal(joinSecret: secret.bytes, cluster: try cluster).check)
  }

  /// A state whose cluster has that join secret.
  private func state(_ secret: JoinSecret?) throws -> ControlState {
    var state = ControlState()
    guard let secret else { return state }
    let id = try #require(ClusterID(bytes: [UInt8](repeating: 1, count: ClusterID.byteCount)))
    let command = ControlCommand.identify(ClusterIdentity(id: id, secret: try mark(secret)))
    _ = try state.apply(LogEntry(index: LogIndex(1), term: Term(1), payload: .command(command.encoded())))
    return state
  }

  @Test func `blanks, line ends and an editor's mark do not make another secret`() throws {
    let directory = try StorageTests.Directory()
    let path = "\(directory.path)/secret"
    for form in [text, text + "\n", "  " + text + "\r\n\r\n", "\u{FEFF}" + text + "\r\n"] {
      try write(Array(form.utf8), to: path)
      #expect(try JoinSecret(path: path).bytes == Array(text.utf8), "\(form.debugDescription)")
    }
  }

  @Test func `a cluster that began with a mark in its secret keeps that`() throws {
    let directory = try StorageTests.Directory()
    let files = JoinSecretFiles(shared: "\(directory.path)/secret", pki: directory.path)
    try write(Array(("\u{FEFF}" + text).utf8), to: files.shared)
    let marked = try #require(JoinSecret(bytes: Array(("\u{FEFF}" + text).utf8)))
    // A data directory from before clusters had an identity, and a new node of a cluster that has one.
    #expect(try files.load(cluster: cluster, remembered: state(nil)).secret.bytes == marked.bytes)
    let fresh = try files.load(cluster: cluster, remembered: nil).secret
    #expect(fresh.bytes == Array(text.utf8))
    let secrets = ClusterSecrets(cluster: try cluster, joinSecret: fresh, key: nil)
    #expect(secrets.follow(try mark(marked)))
    #expect(secrets.joinSecret?.bytes == marked.bytes && secrets.seal.isShared)
  }

  @Test func `an edited file is refused with the place of the right one, and one from before a change is mended`() throws {
    let directory = try StorageTests.Directory()
    let files = JoinSecretFiles(shared: "\(directory.path)/secret", pki: directory.path)
    let first = try #require(JoinSecret(bytes: Array(text.utf8)))
    try write(first.bytes, to: files.shared)
    #expect(files.keep(first, isNew: false) == nil)
    #expect(try files.load(cluster: cluster, remembered: state(first)).secret == first)
    try write(first.bytes + [0x21], to: files.shared)
    #expect {
      _ = try files.load(cluster: cluster, remembered: state(first))
    } throws: {
      "\($0)".contains(
        "holds another join secret than the one of this node's cluster, which is in \(directory.path)/join-secret")
    }

    let second = JoinSecret.random()
    var changed = try state(first)
    let change = ControlCommand.changeSecret(SecretSeal.change(from: first, to: second, cluster: try cluster))
    _ = try changed.apply(LogEntry(index: LogIndex(2), term: Term(1), payload: .command(change.encoded())))
    #expect(files.keep(second, isNew: true) == nil)
    #expect(try JoinSecret(path: files.shared) == second)
    try write(first.bytes, to: files.shared)
    let found = try files.load(cluster: cluster, remembered: changed)
    #expect(found.secret == second && found.warning != nil)
    #expect(try JoinSecret(path: files.shared) == second)
  }

  @Test func `after changes the present secret opens what was sealed before, and brings it to members that missed them`() throws
  {
    let cluster = try cluster
    let secrets = (0..<4).map { _ in JoinSecret.random() }
    var state = try state(secrets[0])
    let sealed = SecretSeal(joinSecret: secrets[0].bytes, cluster: cluster).seal([1, 2, 3])
    for (former, next) in zip(secrets, secrets.dropFirst()) {
      let change = ControlCommand.changeSecret(SecretSeal.change(from: former, to: next, cluster: cluster))
      let entry = LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(change.encoded()))
      _ = try state.apply(entry)
    }
    let mark = state.identity?.secret
    let present = SecretSeal(joinSecret: secrets[3].bytes, cluster: cluster, mark: mark)
    #expect(present.isShared && present.open(sealed) == [1, 2, 3] && !present.isPresent(sealed))
    #expect(present.isPresent(present.seal([4])))

    // A member that was away during all of them.
    let old = SecretSeal(joinSecret: secrets[0].bytes, cluster: cluster, mark: mark)
    #expect(!old.isShared && old.open(sealed) == [1, 2, 3], "it serves what it has meanwhile")
    let packed = try #require(present.pack(secrets[3], forHolderOf: old.check, cluster: cluster))
    #expect(SecretSeal.unpack(packed, with: secrets[0], cluster: cluster) == secrets[3])
    #expect(SecretSeal.unpack(packed, with: secrets[1], cluster: cluster) == nil)
    let stranger = SecretSeal(joinSecret: JoinSecret.random().bytes, cluster: cluster)
    #expect(present.pack(secrets[3], forHolderOf: stranger.check, cluster: cluster) == nil)
    // Before the change everybody has the same one.
    let early = SecretSeal.pack(secrets[1], for: secrets[0], cluster: cluster)
    #expect(SecretSeal.unpack(early, with: secrets[0], cluster: cluster) == secrets[1])
  }

  @Test func `a secret that was handed out counts once the log says so`() throws {
    let cluster = try cluster
    let (first, second, third) = (JoinSecret.random(), JoinSecret.random(), JoinSecret.random())
    let secrets = ClusterSecrets(cluster: cluster, joinSecret: first, key: nil, mark: try mark(first))
    #expect(!secrets.take(second) && !secrets.take(third))
    #expect(secrets.joinSecret == first && secrets.seal.isShared)
    #expect(secrets.follow(try mark(second)))
    #expect(secrets.joinSecret == second && secrets.seal.isShared)
    #expect(secrets.follow(try mark(third)) && !secrets.seal.isShared, "the log has gone on without this node")
    #expect(secrets.take(third))
  }

  @Test func `the secret of most nodes is the cluster's, once all of them can say so`() throws {
    let nodes = try ["n1", "n2", "n3"].map { try NodeName($0) }
    let (right, wrong) = ([UInt8](repeating: 1, count: 32), [UInt8](repeating: 2, count: 32))
    func agreed(_ checks: [[UInt8]], founders: Int = 3) -> [UInt8]? {
      var entries: [NodeName: NodeRegistryEntry] = [:]
      for (node, check) in zip(nodes, checks) {
        var entry = NodeRegistryEntry(certificates: [])
        entry.secretCheck = check
        entries[node] = entry
      }
      return IdentityRule.agreedSecret(of: Set(nodes), founders: Set(nodes.prefix(founders)), entries)
    }
    #expect(agreed([right, right, right]) == right)
    #expect(agreed([right, wrong, right]) == right)
    #expect(agreed([right, wrong, []]) == nil)
    #expect(agreed([right, [], []]) == right)
    #expect(agreed([right, wrong, []], founders: 1) == right, "a host has joined with the secret of an earlier cluster")
    #expect(agreed([right, wrong, wrong], founders: 1) == right)
    #expect(agreed([right, right]) == nil, "one has not said anything")
  }
}
