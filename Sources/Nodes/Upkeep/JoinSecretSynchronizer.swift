import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives
import Transport

/// Obtains the cluster's present join secret: after a join by token, after a rotation, or when the node was away during one.
///
/// If no member has the join secret any more, a node that joined with a token gets only the key of the Secrets.
struct JoinSecretSynchronizer: NodeComponent {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let configuration: ConfigurationClient
  let files: JoinSecretFiles
  let keyFile: SecretsKeyFile
  let log: NodeLog
  /// Called when the join secret changes, so that links authenticate with the new one.
  let changed: @Sendable () async -> Void
  /// Called when the operator has given this node a secret that does not belong to the cluster.
  let refused: @Sendable (String) async -> Void

  /// If the secret is lost, no node can supply it until an operator creates a new one.
  private static let backoff = Backoff(from: .milliseconds(250), upTo: .seconds(10))
  private static let askedAtOnce = 4

  func run() async {
    // A joining node learns from the Raft log whether it is a control node or a worker.
    for await _ in cluster.changes(of: .trust) where !cluster.local.hasJoined || cluster.view.isTrusted(cluster.local.name) {
      break
    }
    guard !cluster.isWorker else { return }
    async let acquiring: Void = acquire()
    await follow()
    await acquiring
  }

  private var controlNodes: [NodeName] {
    let view = cluster.view
    return view.aliveNodes.filter { $0 != cluster.local.name && !view.control.rights.isWorker($0) }
  }

  /// Gets the join secret from a control node, if this node has none.
  private func acquire() async {
    await Reconciler(backoff: Self.backoff).run {
      guard cluster.joinSecrets.joinSecret == nil else { return .done }
      // Wait for a leader, or a forgotten node could get the secret from a peer that does not yet know of its removal.
      guard cluster.view.control.identity != nil, cluster.view.raft.leader != nil else { return .poll(Self.backoff.initial) }
      guard await fetchSecret() else { return .retry() }
      await cluster.secretChanged()
      return .done
    }
  }

  private func fetchSecret() async -> Bool {
    for node in controlNodes.shuffled().prefix(Self.askedAtOnce) {
      let bytes = try? await RemoteCall.with(timeout: .seconds(2)) { try await JoinSecretActor.on(node, using: system).share() }
      if let secret = bytes.flatMap({ JoinSecret(bytes: $0) }), cluster.joinSecrets.take(secret) { return true }
    }
    return false
  }

  /// After each change of trust, catches up with a rotation if there was one, saves the join secret, and announces a new one.
  private func follow() async {
    var known = cluster.joinSecrets.joinSecret
    for await _ in cluster.changes(of: .trust) {
      await Reconciler().run { await learn() }
      if cluster.local.hasJoined { keepKey() }
      // A join secret that the Raft log has not confirmed may still turn out to be wrong.
      guard let secret = cluster.joinSecrets.joinSecret, cluster.view.control.identity != nil else { continue }
      let isNew = known?.bytes != secret.bytes
      let problem = files.keep(secret, isNew: isNew)
      if let problem { log.warning(problem) }
      guard isNew else { continue }
      known = secret
      if problem == nil { log.info("the present join secret of the cluster is in \(files.shared) now") }
      await changed()
    }
  }

  /// Queries the other nodes until this node has the cluster's shared key.
  private func learn() async -> Reconciler.Next {
    guard !cluster.secrets.isShared else { return .done }
    let hasLearned =
      if let secret = cluster.joinSecrets.joinSecret { await learnSecret(after: secret) } else { await learnKey() }
    if hasLearned { await cluster.secretChanged() }
    return .poll(hasLearned ? .zero : Self.backoff.initial)
  }

  /// Asks the control nodes for the present join secret, encrypted with the former one. Returns whether this node has it now.
  private func learnSecret(after former: JoinSecret) async -> Bool {
    let check = cluster.secrets.check
    for node in controlNodes {
      do {
        let sealed = try await RemoteCall.with(timeout: .seconds(2)) {
          try await JoinSecretActor.on(node, using: system).present(knowing: check)
        }
        if let secret = SecretSeal.unpack(sealed, with: former, cluster: cluster.local.cluster) {
          return cluster.joinSecrets.take(secret)
        }
        // The other nodes considered this node's secret lost when they rotated it.
        return await fetchSecret()
      } catch let error as MeshError where error.code == .notFound {
        // The join token identified the cluster, so the secret file is a leftover from another cluster.
        if cluster.local.hasJoined { return await fetchSecret() }
        await refused(
          """
          \(files.shared) holds a join secret that this node's cluster never had; copy the file from the host of \(node), \
          then start this node again
          """)
        return false
      } catch { continue }
    }
    return false
  }

  private func learnKey() async -> Bool {
    await configuration.secretsKey().map { cluster.joinSecrets.take(key: $0) } ?? false
  }

  private func keepKey() {
    guard let key = cluster.secrets.sharedKey, key != keyFile.key else { return }
    do { try keyFile.replace(with: key) } catch {
      log.warning("the key of the Secrets cannot be kept, and is asked for again at the next start: \(error)")
    }
  }
}

extension NodeRuntime {
  nonisolated var joinSecretSynchronizer: JoinSecretSynchronizer {
    let links = links
    let parts = parts
    let identities = identities
    let log = log
    return JoinSecretSynchronizer(
      cluster: cluster, system: system, configuration: configuration, files: parts.secretFiles,
      keyFile: SecretsKeyFile(in: "\(parts.directory)/pki"), log: log,
      changed: {
        let holdings = await identities.holdings
        do { try links.update(parts.linkCredentials(holdings.node, holdings.trust)) } catch {
          log.error("the new join secret cannot be used for links: \(error)")
        }
      }, refused: { [weak self] reason in await self?.end(because: reason) })
  }
}
