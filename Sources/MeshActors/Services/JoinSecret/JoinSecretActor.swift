import Cluster
import Consensus
import Distributed
import MeshObjects
import Primitives
import Transport

/// Distributes the join secret to all members, so that it survives the loss of any host, and re-encrypts the Secrets.
public distributed actor JoinSecretActor: MeshActor {
  public static let name = "join-secret"
  public static let targets = [
    MeshTarget("present(knowing:)") { (actor: JoinSecretActor, check: [UInt8]) in try await actor.present(knowing: check) },
    MeshTarget("prepare(_:)") { (actor: JoinSecretActor, sealed: [UInt8]) in try await actor.prepare(sealed) },
    MeshTarget("share()") { (actor: JoinSecretActor) in try await actor.share() },
    MeshTarget("keep(_:)") { (actor: JoinSecretActor, secret: [UInt8]) in try await actor.keep(secret) },
    MeshTarget("sealAnew()", order: .concurrent) { (actor: JoinSecretActor) in try await actor.sealAnew() },
  ]

  private let cluster: ClusterRuntime
  private let files: JoinSecretFiles
  private let decided: RemoteDecision.Report

  public init(
    cluster: ClusterRuntime, files: JoinSecretFiles, decided: @escaping RemoteDecision.Report, actorSystem: SocketActorSystem
  ) {
    self.decided = decided
    self.cluster = cluster
    self.files = files
    self.actorSystem = actorSystem
  }

  /// Returns the current join secret, for a member that has none or cannot get it from `present(knowing:)`.
  public distributed func share() async throws -> [UInt8] {
    let secret = try presentSecret()
    if let caller = RemoteCall.caller {
      decided(RemoteDecision(subject: .command(AuditedCommand("share-join-secret")), node: caller, person: ""))
    }
    return secret.bytes
  }

  private func presentSecret() throws(MeshError) -> JoinSecret {
    guard cluster.secrets.isShared, let secret = cluster.joinSecrets.joinSecret else {
      throw MeshError(.unavailable, "\(cluster.local.name) does not have the present join secret itself")
    }
    return secret
  }

  /// Returns the current join secret, encrypted for a member that has the older secret identified by `check`.
  public distributed func present(knowing check: [UInt8]) async throws -> [UInt8] {
    let secret = try presentSecret()
    let secrets = cluster.joinSecrets
    guard check != secrets.seal.check else {
      throw MeshError(.unavailable, "\(cluster.local.name) knows no later join secret than that")
    }
    guard let sealed = secrets.seal.pack(secret, forHolderOf: check, cluster: cluster.local.cluster) else {
      throw MeshError(.notFound, "this cluster never had that join secret")
    }
    return sealed
  }

  /// Stores the next join secret before it is activated. Returns false on a node that has no join secret.
  public distributed func prepare(_ sealed: [UInt8]) async throws -> Bool {
    guard let own = cluster.joinSecrets.joinSecret else { return false }
    guard let next = SecretSeal.unpack(sealed, with: own, cluster: cluster.local.cluster) else {
      throw MeshError(
        .conflict, "\(cluster.local.name) has another join secret; see: mesh-node status --node \(cluster.local.name)")
    }
    try store(next)
    return true
  }

  /// Stores the next join secret, which is sent unsealed because the current one is lost and cannot encrypt it.
  public distributed func keep(_ secret: [UInt8]) async throws -> Bool {
    guard secret.count <= ClusterLimits.secretFileBytesMax, let next = JoinSecret(bytes: secret) else { return false }
    try store(next)
    return true
  }

  private func store(_ next: JoinSecret) throws(MeshError) {
    do { try files.prepare(next) } catch { throw MeshError(.unavailable, "\(cluster.local.name): \(error)") }
    _ = cluster.joinSecrets.take(next)
  }

  /// Re-encrypts with the current key all Secrets that use an older one, and returns their number. This node must hold the
  /// configuration role.
  public distributed func sealAnew() async throws -> UInt64 {
    var count: UInt64 = 0
    while true {
      let control = cluster.view.control
      let role = control.roles[.configuration]
      guard role.holder == cluster.local.name, cluster.secrets.isShared else {
        throw MeshError(.notHolder, "\(cluster.local.name) may not order the configuration now")
      }
      let puts = Self.sealedAnew(control, cluster.secrets)
      if puts.isEmpty { return count }
      let change = ObjectTransaction(
        puts: puts, expectedRevision: control.revision,
        id: .random(), epoch: role.epoch,
        author: "\(cluster.local.name): rotate-join-secret")
      switch try await cluster.propose(.configuration(change)) {
      case .applied(let revision):
        count += UInt64(puts.count)
        for await _ in cluster.changes(of: .objects) where cluster.view.control.revision >= revision { break }
      // Somebody else changed the configuration first.
      case .conflict, .unchanged: try await Task.sleep(for: .milliseconds(10))
      case let outcome: throw MeshError(.conflict, "the Secrets could not be sealed anew: \(outcome.words)", retryable: true)
      }
    }
  }

  /// The next batch of Secrets to re-encrypt, as many as fit into one change. Undecryptable ones are skipped.
  private static func sealedAnew(_ control: ControlState, _ seal: SecretSeal) -> [ObjectPut] {
    var puts: [ObjectPut] = []
    var bytes = 0
    for (key, stored) in control.sortedObjects where key.kind == ObjectKind.secret.rawValue {
      var isFormer = false
      let object = try? MeshObject.decode(canonical: stored.bytes) { sealed in
        isFormer = !seal.isPresent(sealed)
        return seal.open(sealed)
      }
      guard isFormer, let object else { continue }
      let anew = object.stored(sealing: seal.seal)
      bytes += anew.count
      if !puts.isEmpty, bytes > ConfigurationLimits.sealedAnewBytesMax { break }
      puts.append(ObjectPut(key: key, bytes: anew))
    }
    return puts
  }
}
