import Cluster
import Consensus
import Membership
import MeshObjects
import Primitives
import Transport

/// On a worker node: gets from control nodes the Secrets that its workloads use, and keeps them on the disk, so that it serves
/// without any control node, also after a restart. Does nothing on a control node.
public actor SecretFetcher {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let snapshots: SnapshotPublisher
  private let path: String
  private let report: @Sendable (String) -> Void
  private var catalog: SecretCatalog?
  private var troubles = ErrorDeduplicator()
  /// Secrets that workloads use and the grant does not cover.
  private var withheld: Set<RecordKey> = []
  private var isLacking = false
  /// The number of `settle` calls, and how many of them preceded the start of the last completed round.
  private var asked = 0
  private var answered = 0
  private nonisolated let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// Loads the Secrets saved by the last run, before anything is compiled.
  ///
  /// - Parameter directory: the directory of the node's private keys, where the Secrets are saved too.
  public init(
    cluster: ClusterRuntime, system: SocketActorSystem, snapshots: SnapshotPublisher, directory: String,
    report: @escaping @Sendable (String) -> Void
  ) {
    self.cluster = cluster
    self.system = system
    self.snapshots = snapshots
    self.report = report
    path = "\(directory)/borrowed-secrets"
    guard cluster.isWorker else { return }
    let bytes = try? readFile(path, bytesMax: 2 * ControlLimits.objectsBytesMax)
    let kept = bytes.flatMap { try? FetchedSecret.all(inFile: $0) } ?? []
    cluster.joinSecrets.take(borrowed: Dictionary(kept.map { ($0.key, $0) }) { $1 })
  }

  /// Sentences for `status` about the Secrets that this node lacks.
  public var notes: [String] {
    let rights = cluster.view.control.rights
    return [troubles.lasting].compactMap(\.self)
      + withheld.sorted().map { key in
        "a workload of this worker node uses the Secret \(key.namespace)/\(key.name), which needs a grant for its whole namespace; "
          + rights.remedy(granting: key.namespace, to: cluster.local.name)
      }
  }

  /// Follows the configuration, the grant and this node's workloads until cancelled.
  public func run() async {
    async let following: Void = followCluster()
    for await _ in wakeups.stream {
      let round = asked
      if cluster.isWorker { await borrow() }
      answered = round
      if isLacking { wakeups.continuation.yield() }
      let retryPause = troubles.lasting == nil ? CredentialLimits.retryPause : CredentialLimits.longRetryPause
      try? await Task.sleep(for: isLacking ? retryPause : .milliseconds(20))
    }
    await following
  }

  private nonisolated func followCluster() async {
    for await _ in cluster.changes(of: [.objects, .trust, .registry]) where cluster.isWorker { wakeups.continuation.yield() }
  }

  /// Returns when this node has the Secrets that it needs now, or will not get them soon. False on a control node.
  @discardableResult public func settle() async -> Bool {
    guard cluster.isWorker else { return false }
    asked += 1
    let round = asked
    let deadline = ContinuousClock.now + CredentialLimits.settleTime
    wakeups.continuation.yield()
    while answered < round || isLacking, troubles.lasting == nil, ContinuousClock.now < deadline, !Task.isCancelled {
      try? await Task.sleep(for: .milliseconds(10))
    }
    return true
  }

  /// Returns the Secrets that this node needs, each with a workload that uses it, or nil if its CA certificates are enough.
  private func wanted(_ view: ClusterView, _ catalog: SecretCatalog) -> [RecordKey: WorkloadKey?] {
    let node = cluster.local.name
    var wanted = Dictionary(catalog.authorities.map { ($0, WorkloadKey?.none) }) { $1 }
    withheld = []
    for key in view.registry.workloadKeys(of: node).sorted() {
      guard let entry = view.registry.workload(key, live: [])?.entry,
        view.control.rights.mayHost(node, namespace: entry.namespace, account: entry.serviceAccount)
      else { continue }
      let secrets = view.secrets(of: entry, on: node, by: catalog)
      withheld.formUnion(secrets.withheld)
      for secret in secrets.granted { wanted[secret] = WorkloadKey(namespace: entry.namespace, name: entry.name) }
    }
    withheld.subtract(wanted.filter { $0.value != nil }.keys)
    return wanted
  }

  /// Runs one round: drops the Secrets that this node may not or need not keep, fetches the missing and outdated ones,
  /// and saves the result.
  private func borrow() async {
    // A newly joined node only now learns that it is a worker. Until then it could neither read nor list its Secrets.
    if cluster.secrets.borrowed == nil { await keep([:]) }
    let decoded = await snapshots.decoded
    let view = cluster.view
    let seal = cluster.secrets
    let known = catalog?.revision == view.control.revision ? catalog : nil
    let catalog = known ?? SecretCatalog(view.control, decoded, seal)
    self.catalog = catalog
    let wanted = wanted(view, catalog)
    let namespaces = view.control.rights.workers[cluster.local.name]?.entries.map(\.namespace.string) ?? []
    // An unused Secret stays while it is current: after a restart, workloads may register again without a control node.
    var held = (seal.borrowed ?? [:]).filter { key, secret in
      let isGranted = namespaces.contains(key.namespace) && !withheld.contains(key)
      if secret.isWhole, !isGranted { return false }
      // A Secret that is newer than this node's configuration cannot be judged yet.
      if secret.version > view.control.revision.number { return true }
      guard let record = view.control.objects[key], record.created.number == secret.created else { return false }
      return wanted[key] != nil || record.version.number == secret.version
    }
    func lacking() -> [RecordKey: WorkloadKey?] {
      wanted.filter { key, user in
        guard let secret = held[key], secret.isWhole || user == nil else { return true }
        return secret.version < (view.control.objects[key]?.version.number ?? 0)
      }
    }
    var failure = "the control node that was asked does not have its values"
    let lackingByUser = Dictionary(grouping: lacking(), by: \.value).mapValues { $0.map(\.key).sorted() }
    for (user, keys) in lackingByUser {
      do {
        for secret in try await fetch(keys, for: user, at: catalog.revision) { held[secret.key] = secret }
      } catch { failure = "\(error)" }
    }
    let missing = lacking().keys.min()
    isLacking = missing != nil
    if let missing {
      complain("fetch", "the Secret \(missing.namespace)/\(missing.name) has not come to this worker node: \(failure)")
    } else {
      troubles.end("fetch")
    }
    if held != seal.borrowed { await keep(held) }
  }

  private func fetch(_ keys: [RecordKey], for user: WorkloadKey?, at revision: LogIndex) async throws -> [FetchedSecret] {
    var entry: [UInt8] = []
    if let user {
      guard let signed = await cluster.signedEntry(namespace: user.namespace, name: user.name) else { return [] }
      entry = signed
    }
    let named = keys.prefix(CredentialLimits.secretsMax).map {
      ObjectKey(kind: .secret, namespace: $0.namespace, name: $0.name)
    }
    let request = SecretRequest(secrets: named, row: entry, revision: revision.number)
    return try await CredentialActor.ask(cluster, system) { try await $0.secrets(request) }
  }

  private func keep(_ held: [RecordKey: FetchedSecret]) async {
    cluster.joinSecrets.take(borrowed: held)
    await cluster.secretChanged()
    do {
      try replaceFile(path, with: FetchedSecret.file(of: held.values), mode: 0o600)
    } catch { report("the Secrets of this worker node cannot be kept, so its next start needs a control node: \(error)") }
  }

  private func complain(_ name: String, _ text: String) { if troubles.note(name, text) { report(text) } }
}
