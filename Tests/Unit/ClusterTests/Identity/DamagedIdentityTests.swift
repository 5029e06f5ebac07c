import Consensus
import Glibc
import Primitives
import TestSupport
import Testing

@testable import Cluster
@testable import Networking

/// What becomes of a node whose keys, certificates or join secret are not as it left them.
struct DamagedIdentityTests {
  private let now: Int64 = 1_700_000_000

  private func identity(in directory: String) throws -> NodeIdentity {
    let node = try NodeName("n1")
    let authority = try NodeCA(
      directory: directory, trustDomain: "cluster.local", node: node, now: now, lifetime: .seconds(1_000))
    return try NodeIdentity(directory: directory, authority: authority, node: node, now: now, lifetime: .seconds(100))
  }

  @Test func `a certificate that rotted anywhere is made anew for the same key`() throws {
    let directory = try StorageTests.Directory()
    let key = try identity(in: directory.path).key.publicKey
    let path = "\(directory.path)/node-cert.pem"
    let whole = try readFile(path, bytesMax: 65_536)
    for place in sampled(whole.indices) {
      var rotten = whole
      rotten[place] ^= 4
      try replaceFile(path, with: rotten, mode: 0o644)
      #expect(try identity(in: directory.path).key.publicKey == key, "byte \(place)")
    }
  }

  @Test func `a key that rotted anywhere is replaced, or still signs`() throws {
    let directory = try StorageTests.Directory()
    _ = try identity(in: directory.path)
    let path = "\(directory.path)/node-key.pem"
    let whole = try readFile(path, bytesMax: 65_536)
    for place in sampled(whole.indices) {
      var rotten = whole
      rotten[place] ^= 4
      try replaceFile(path, with: rotten, mode: 0o600)
      let found = try identity(in: directory.path)
      #expect(try found.leaf?.publicKey.isValid(found.key.sign([1]), for: [1]) == true, "byte \(place)")
    }
  }

  @Test func `the certificate of a CA that rotted anywhere comes back from the log`() throws {
    let directory = try StorageTests.Directory()
    func certificate(logged: [Certificate]) throws -> Certificate {
      try NodeCA(
        directory: directory.path, trustDomain: "cluster.local", node: NodeName("n1"), now: now, lifetime: .seconds(1_000),
        logged: logged
      ).certificate
    }
    let first = try certificate(logged: [])
    for place in sampled(first.pem.indices) {
      var rotten = first.pem
      rotten[place] ^= 4
      try replaceFile("\(directory.path)/ca-cert.pem", with: rotten, mode: 0o644)
      #expect(try certificate(logged: [first]) == first, "byte \(place)")
    }
  }

  @Test(arguments: ["missing", "", "damaged", "another"])
  func `a lost key of the CA is named with what to do`(content: String) throws {
    let directory = try StorageTests.Directory()
    _ = try identity(in: directory.path)
    let path = "\(directory.path)/ca-key.pem"
    unlink(path)
    if content == "another" {
      try PrivateKey.generate().store(at: path)
    } else if content != "missing" {
      try replaceFile(path, with: Array(content.utf8), mode: 0o600)
    }
    #expect { _ = try identity(in: directory.path) } throws: { error in
      "\(error)".hasPrefix("\(path): ") && "\(error)".contains("mesh-node node forget")
        && "\(error)".contains("mesh-node cluster restore")
    }
  }

  @Test func `databases that a group could read are closed to it`() throws {
    let directory = try StorageTests.Directory()
    let path = "\(directory.path)/raft.db"
    try replaceFile(path, with: [1], mode: 0o644)
    _ = try PrivateFiles.protect(directory.path)
    var info = stat()
    #expect(stat(path, &info) == 0 && info.st_mode & 0o777 == 0o600)
  }

  // MARK: The join secret

  private func state(_ secret: JoinSecret) throws -> ControlState {
    var state = ControlState()
    let id = try #require(ClusterID(bytes: [UInt8](repeating: 1, count: ClusterID.byteCount)))
    let mark = SecretFingerprint(check: SecretSeal(joinSecret: secret.bytes, cluster: try DNSLabel("shop")).check)
    let command = ControlCommand.identify(ClusterIdentity(id: id, secret: mark))
    _ = try state.apply(LogEntry(index: LogIndex(1), term: Term(1), payload: .command(command.encoded())))
    return state
  }

  @Test func `a node starts with the secret it knows where another of its host has written the next into their file`() throws {
    let directory = try StorageTests.Directory()
    let shared = "\(directory.path)/secret"
    let (own, other) = ("\(directory.path)/n1", "\(directory.path)/n2")
    for pki in [own, other] { try createDirectories(pki) }
    let (first, second) = (JoinSecret.random(), JoinSecret.random())
    try first.write(to: shared)
    let files = JoinSecretFiles(shared: shared, pki: own, neighbours: [other])
    #expect(files.keep(first, isNew: false) == nil)
    #expect(JoinSecretFiles(shared: shared, pki: other).keep(second, isNew: true) == nil)

    let cluster = try DNSLabel("shop")
    let found = try files.load(cluster: cluster, remembered: state(first))
    #expect(found.secret == first && found.warning == nil)
    #expect(try JoinSecret(path: shared) == second, "the file stays as the other has written it")
    let third = JoinSecret.random()
    try third.write(to: shared)
    #expect(throws: FileError.self) { try files.load(cluster: cluster, remembered: state(first)) }
    // It was killed while the cluster changed the secret.
    try files.prepare(third)
    #expect(try files.load(cluster: cluster, remembered: state(first)).secret == first)
  }

  @Test func `the log says which secret is right where the node's copy is damaged`() throws {
    let directory = try StorageTests.Directory()
    let files = JoinSecretFiles(shared: "\(directory.path)/secret", pki: directory.path)
    let secret = JoinSecret.random()
    try secret.write(to: files.shared)
    for damaged in [JoinSecret.random().bytes, []] {
      try replaceFile("\(directory.path)/join-secret", with: damaged, mode: 0o600)
      #expect(try files.load(cluster: DNSLabel("shop"), remembered: state(secret)).secret == secret)
    }
    #expect(files.keep(secret, isNew: false) == nil)
    #expect(unlink(files.shared) == 0)
    #expect { try files.check() } throws: { "\($0)".contains("cp \(directory.path)/join-secret \(files.shared)") }
  }
}
