import Admin
import Cluster
import Consensus
import FoundationEssentials
import Glibc
import MeshActors
import Networking
import NodeSetup
import Primitives
import Transport

/// The options, storage and identity of a node before anything runs. `NodeAssembly` builds the rest from them.
struct NodeParts {
  let file: ClusterFile
  let node: ClusterFile.Node
  let options: StartOptions
  let log: NodeLog
  let directory: String
  let storage: NodeStorage
  let secrets: ClusterSecrets
  let secretFiles: JoinSecretFiles
  let authority: NodeCA
  let identity: NodeIdentity
  let trust: TrustBundle
  /// The roots of an operator's CA that this node trusted before its restart.
  let operatorRoots: [Certificate]
  let incarnation: UInt64
  let remembered: ControlState?
  let rememberedEntries: SavedRegistry?
  let clock: WallClock
  let startedAt = ContinuousClock.now
  /// Nil if the node has no audit log.
  let audit: AuditLog?
  let denials: DenialLog
  let users: LocalUsers
  /// The number of proxy threads in the previous process. Each had a mesh port socket, which this process inherits.
  let previousWorkers: Int
  var isResuming: Bool { previousWorkers > 0 }

  /// Opens everything on the disk. An error names the file and the remedy.
  init(file: ClusterFile, node: ClusterFile.Node, options: StartOptions, log: NodeLog, clock: WallClock) throws {
    self.file = file
    self.node = node
    self.options = options
    self.log = log
    self.clock = clock
    users = file.localUsers
    directory = file.dataDirectory(of: node)
    let meshAddress = SocketAddress(endpoint: node.address, port: file.ports.mesh)
    previousWorkers = meshAddress.map(StoredSocket.stream.inheritedCount) ?? 0
    let pki = "\(directory)/pki"
    do {
      // The join secret is required to start, unless the node joined with a token.
      let hasSecret = !file.hasJoined || fileExists(file.joinSecretPath)
      secretFiles = JoinSecretFiles(
        shared: file.joinSecretPath, pki: pki,
        neighbours: file.nodes.filter { $0.name != node.name }.map { "\(file.dataDirectory(of: $0))/pki" })
      if hasSecret { try secretFiles.check() }
      try createDirectories(pki)
      for line in try PrivateFiles.protect(directory) { log.warning(line) }
      storage = try NodeStorage(directory: directory, cluster: file.cluster.string, node: node.name)
      try Departed.check(storage, node.name, options)
      try Self.markOwner(of: directory, as: file.ownerMark(of: node))
      remembered = try storage.controlState()
      // The CA's lifetime is read only here, so an edit of the file must count before it has reached the Raft log.
      let decided: ClusterSettings = remembered?.settings ?? ClusterSettings()
      let edits = decided.change(toward: file.settings, last: SettingsProposer.lastFileSettings(in: storage))
      authority = try NodeCA(
        directory: pki, trustDomain: file.trustDomain, node: node.name, now: clock.seconds,
        lifetime: decided.changed(by: edits).lifetime(.authoritySeconds) ?? file.certificates.authority,
        logged: remembered?.trust.anchors(of: node.name).compactMap(\.parsed) ?? [])
      operatorRoots = OperatorRoots(in: pki).certificates
      trust = try (remembered ?? ControlState()).trustBundle(
        of: node.name, own: authority.certificate, trustDomain: authority.trustDomain, operatorRoots: operatorRoots)
      identity = try NodeIdentity(
        directory: pki, authority: authority, node: node.name, now: clock.seconds, lifetime: file.certificates.node,
        trust: trust)
      for case let repair? in [authority.repair, identity.repair] { log.warning(repair) }
      incarnation = try Self.beginIncarnation(in: storage, clock)
      let found = hasSecret ? try secretFiles.load(cluster: file.cluster, remembered: remembered) : nil
      if let warning = found?.warning { log.warning(warning) }
      secrets = ClusterSecrets(
        cluster: file.cluster, joinSecret: found?.secret, key: SecretsKeyFile(in: pki).key, prepared: secretFiles.prepared,
        mark: remembered?.identity?.secret)
      rememberedEntries = try storage.savedEntries()
      audit = try Self.auditLog(file, node, clock, orWarnIn: options.isService ? log : nil)
      denials = DenialLog(audit)
    } catch let error as Departed {
      throw error
    } catch let error as CertificateError {
      throw StartFailure("the keys and certificates in \(pki): \(error)")
    } catch {
      throw StartFailure("\(error)", isFinal: (error as? StorageError)?.isAboutContents == true)
    }
  }

  /// Writes which cluster and node the data directory belongs to.
  private static func markOwner(of directory: String, as owner: [UInt8]) throws {
    // Write only if the content differs, so that a node that has run before can start on a full disk.
    if (try? readFile("\(directory)/node.json", bytesMax: owner.count)) != owner {
      try UnusedMark(in: directory).set()
      try replaceFile("\(directory)/node.json", with: owner, mode: 0o600)
    }
  }

  /// Chooses and stores an incarnation that is greater than the stored one.
  private static func beginIncarnation(in storage: NodeStorage, _ clock: WallClock) throws -> UInt64 {
    let previous = StoredFact.number(try storage.value(StoredFact.incarnation)) ?? 0
    // Add a random step, so that a node and its clone get different incarnations when the stored one is ahead of the clock.
    let incarnation: UInt64 = max(clock.milliseconds(), previous + UInt64.random(in: 1...1_000))
    storage.set(StoredFact.incarnation, StoredFact.bytes(incarnation))
    return incarnation
  }

  private static func auditLog(_ file: ClusterFile, _ node: ClusterFile.Node, _ clock: WallClock, orWarnIn log: NodeLog?) throws
    -> AuditLog?
  {
    let output: LogDestination
    switch file.auditLog {
    case "off": return nil
    case "stdout": output = .standardOutput
    case let path:
      let own = "\(file.dataDirectory(of: node))/\(ClusterFile.auditLogName)"
      let chosen = path.map { file.resolved($0.replacing("{node}", with: node.name.string)) }
      output =
        try chosen.map { try LogDestination.named($0, orWarnIn: log) } ?? LogDestination(path: own, isOwn: true, orWarnIn: log)
    }
    return AuditLog(to: output, node: node.name.string) { clock.milliseconds() }
  }

  /// The workloads' outbound ports, as saved before the restart.
  var outboundPorts: OutboundPorts {
    let first = file.ports.outboundFirst
    do { return OutboundPorts(from: first, saved: try storage.value(StoredFact.outboundPorts)) } catch {
      log.warning("which outbound port belongs to which workload is lost, running applications say it anew: \(error)")
      return OutboundPorts(from: first, saved: nil)
    }
  }

  func linkCredentials(_ identity: NodeIdentity, _ trust: TrustBundle) throws -> LinkCredentials {
    let secret = secrets.joinSecret
    var credentials = try LinkCredentials(identity, authority, trust)
    credentials.joinSecret = secret?.bytes
    credentials.token = options.token?.linkToken
    credentials.otherSecrets = secret?.otherReadings ?? []
    return credentials
  }
}

extension StorageError {
  /// The remedies for these replace the data directory, and no start may come between their steps.
  fileprivate var isAboutContents: Bool {
    switch self {
    case .corrupt, .missing, .foreign, .newerFormat, .shortened: true
    case .cannotOpen, .locked, .full, .io: false
    }
  }
}

extension WallClock {
  /// The host's wall clock.
  static let system = WallClock { UInt64(max(0, Date().timeIntervalSince1970) * 1000) }
}

/// Stores the Secrets' encryption key on a node that joined with a token, protected like the node's private keys.
struct SecretsKeyFile {
  private let path: String
  init(in pki: String) { path = "\(pki)/secrets-key" }

  /// Nil until another member has supplied the key.
  var key: [UInt8]? {
    guard let bytes = try? readFile(path, bytesMax: SecretSeal.keyBytes), bytes.count == SecretSeal.keyBytes else { return nil }
    return bytes
  }

  func replace(with key: [UInt8]) throws { try replaceFile(path, with: key, mode: 0o600) }
}
