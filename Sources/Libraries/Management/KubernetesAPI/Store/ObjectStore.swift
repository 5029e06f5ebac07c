import Cluster
import Consensus
import MeshActors
import Primitives

/// Serves reads and watches from caches that are built on first use. It follows the cluster only while there are watchers.
actor ObjectStore {
  private let node: KubernetesServer.Node
  private var mesh: MeshState
  private var views = ViewBuilder()
  private var currentCatalog = Catalog()
  /// By `Resource.qualifiedName`.
  private var caches: [String: ResourceCache] = [:]
  private var watchers: [String: [Int: Watcher]] = [:]
  private var timers: [Int: Task<Void, Never>] = [:]
  private var nextWatcher = 0
  private var followers: [Task<Void, Never>] = []
  /// The rights against which all open watches were last authorized.
  private var authorizedRights: (Rights, UnrecordedKubeconfigs)?
  private var eviction: Task<Void, Never>?

  /// The objects of a resource, with the mesh state from which they were read.
  struct Reading: Sendable {
    let objects: [APIObject]
    let version: ResourceVersion
    let computed: ComputedObjects
    let mesh: MeshState
  }

  init(node: KubernetesServer.Node) {
    self.node = node
    mesh = MeshState(of: node, snapshot: nil)
  }

  // MARK: Reads

  func catalog() -> Catalog {
    refresh()
    return currentCatalog
  }

  func list(_ resource: Resource, _ selector: ObjectSelector?) async throws -> Reading {
    let cache = try await current(resource)
    let objects = cache.objects.values.filter { selector?.matches($0) ?? true }.sorted { $0.name < $1.name }
    return Reading(objects: objects, version: cache.version, computed: cache.computed, mesh: mesh)
  }

  func get(_ resource: Resource, _ name: ObjectName) async throws -> Reading {
    let cache = try await current(resource)
    return Reading(
      objects: cache.objects[name].map { [$0] } ?? [], version: cache.version, computed: cache.computed, mesh: mesh)
  }

  /// The object as of its first write after the given Raft index, even if it has been written again since.
  func firstWrite(of resource: Resource, _ name: ObjectName, after index: LogIndex) async throws -> APIObject? {
    let cache = try await current(resource)
    return cache.recent.lazy.compactMap(\.new).first { $0.written > index && $0.name == name } ?? cache.objects[name]
  }

  private func current(_ resource: Resource) async throws -> ResourceCache {
    if resource.view != nil { await takeSnapshot() }
    refresh()
    // The resource's CRD may have changed since the request was routed.
    guard let served = currentCatalog.resource(group: resource.group, plural: resource.plural) else {
      throw StatusError.unknownPath
    }
    guard !served.isSecret || mesh.secrets.isShared else {
      throw StatusError(.unavailable, "this node has no key of the Secrets yet; try again")
    }
    return advancedCache(of: served)
  }

  // MARK: Following the cluster

  private func takeSnapshot() async {
    let snapshot = await node.snapshots.serving?.snapshot
    mesh.snapshot = snapshot
  }

  /// Reads the cluster's latest state, and sends the watchers their events. If the CRDs have changed, it rebuilds the catalog
  /// and drops the caches of the changed resources.
  private func refresh() {
    mesh = MeshState(of: node, snapshot: mesh.snapshot)
    endRevokedWatches()
    let formerDefinitionsVersion = caches[Catalog.definitions.qualifiedName]?.version
    for cache in watchers.keys.compactMap({ caches[$0] }) { _ = advancedCache(of: cache.resource) }
    let definitions = advancedCache(of: Catalog.definitions)
    guard definitions.version != formerDefinitionsVersion else { return }
    let stored = definitions.objects.values.filter { !$0.isView }.sorted { $0.name < $1.name }
    currentCatalog = Catalog(
      custom: stored.compactMap { object in
        let definition = CustomResourceDefinition(object.json)
        return definition.isOfBuiltInKind ? nil : definition.resource(writtenAt: object.written)
      })
    for (name, cache) in caches {
      let served = currentCatalog.resource(group: cache.resource.group, plural: cache.resource.plural)
      if served?.definitionVersion != cache.resource.definitionVersion { dropCache(name) }
    }
  }

  /// Brings a resource's cache up to date and sends the changes to its watchers. A cache that has missed changes is built anew.
  private func advancedCache(of resource: Resource) -> ResourceCache {
    let name = resource.qualifiedName
    // Keep the old cache while the join secret changes, or the Secrets' values would appear to be gone.
    if let cache = caches[name], resource.isSecret, !mesh.secrets.isShared { return cache }
    if let cache = caches[name], let changes = cache.advance(to: mesh, views: &views) {
      guard !changes.isEmpty else { return cache }
      for (id, watcher) in watchers[name] ?? [:] { watchers[name]?[id]?.send(watcher.events(for: changes), at: mesh.now) }
      return cache
    }
    dropCache(name)
    let cache = ResourceCache(resource, in: mesh, views: &views, origin: .random(in: ResourceVersion.localOrigins))
    caches[name] = cache
    evictLater()
    return cache
  }

  private func dropCache(_ name: String) {
    caches[name] = nil
    for (id, watcher) in watchers[name] ?? [:] {
      watcher.send(Watcher.expired)
      endWatch(id, of: name)
    }
  }

  private func evictLater() {
    guard eviction == nil else { return }
    eviction = Task {
      do { try await Task.sleep(for: KubernetesLimits.cacheLifetime) } catch { return }
      caches = caches.filter { watchers[$0.key] != nil }
      if caches.isEmpty {
        views = ViewBuilder()
        mesh = MeshState(of: node, snapshot: nil)
      }
      eviction = nil
    }
  }

  private func followLog() async {
    for await _ in node.cluster.changes(of: [.objects, .auxiliary, .trust]) { refresh() }
  }

  /// Separate from `followLog`, so that stored changes do not wait for the compiler.
  private func followViews() async {
    for await _ in node.cluster.changes(of: [.objects, .registry, .members, .addresses, .trust]) { await settleViews() }
  }

  private func settleViews() async {
    guard watchers.keys.contains(where: { caches[$0]?.resource.view != nil }) else { return }
    do { _ = try await node.snapshots.awaitServing(revision: node.cluster.view.control.revision.number) } catch { return }
    // Waiting for a snapshot with this registry version would not work: changes to node entries produce no snapshot.
    await node.snapshots.workloadsMayHaveChanged()
    await takeSnapshot()
    refresh()
  }

  // MARK: Watches

  func start(_ new: Watcher) async throws {
    var watcher = new
    let cache = try await current(watcher.resource)
    guard timers.count < KubernetesLimits.watchesMax else {
      throw StatusError(.tooManyRequests, "a node serves at most \(KubernetesLimits.watchesMax) watches; use another node")
    }
    if let refusal = refusal(of: watcher) { throw refusal }
    let teamWatches = watcher.user.isTeam ? watchers.values.lazy.flatMap(\.values).count { $0.credential == new.credential } : 0
    guard teamWatches < KubernetesLimits.teamWatchesMax else {
      throw StatusError(
        .tooManyRequests, "a team's kubeconfig has at most \(KubernetesLimits.teamWatchesMax) watches at a node")
    }
    let backlog = try watcher.backlog(in: cache, mesh)
    nextWatcher += 1
    let id = nextWatcher
    let name = watcher.resource.qualifiedName
    watcher.channel.openStream { Task { await self.endWatch(id, of: name) } }
    watcher.send(backlog, at: mesh.now)
    if watcher.wantsInitialBookmark { watcher.sendBookmark(cache.version, endsInitialEvents: true) }
    watchers[name, default: [:]][id] = watcher
    timers[id] = Task { await time(new, id: id) }
    if followers.isEmpty {
      followers = [Task { await followLog() }, Task { await followViews() }, Task { await confirmWatches() }]
    }
    if cache.resource.view != nil { await settleViews() }
  }

  private func refusal(of watcher: Watcher) -> StatusError? {
    do { _ = try watcher.credential.user(in: mesh.control) } catch {
      return StatusError(.unauthorized, error.description)
    }
    return nil
  }

  private func endRevokedWatches() {
    let rights = (mesh.control.rights, UnrecordedKubeconfigs(in: mesh.control))
    if let authorizedRights, authorizedRights == rights { return }
    authorizedRights = rights
    endWatches(by: refusal)
  }

  /// Confirms contact with the leader, since a partitioned node would miss revocations.
  private func confirmWatches() async {
    while (try? await Task.sleep(for: KubernetesLimits.confirmationInterval)) != nil {
      do { try await node.catchUp(within: KubernetesLimits.confirmationTimeout) } catch {
        if Task.isCancelled { return }
        let refusal = StatusError.unconfirmed(at: mesh.local.name)
        endWatches { _ in refusal }
      }
    }
  }

  private func endWatches(by refusal: (Watcher) -> StatusError?) {
    for (name, all) in watchers {
      for (id, watcher) in all {
        guard let error = refusal(watcher) else { continue }
        watcher.send(error)
        endWatch(id, of: name)
      }
    }
  }

  /// Sends bookmarks, the last one when the watch's time is over.
  private func time(_ watcher: Watcher, id: Int) async {
    let name = watcher.resource.qualifiedName
    var left = watcher.duration
    while left > .zero {
      let pause = watcher.wantsBookmarks ? min(left, KubernetesLimits.bookmarkInterval) : left
      do { try await Task.sleep(for: pause) } catch { return }
      left -= pause
      if watcher.wantsBookmarks, let version = caches[name]?.version { watchers[name]?[id]?.sendBookmark(version) }
    }
    endWatch(id, of: name)
  }

  private func endWatch(_ id: Int, of name: String) {
    guard let watcher = watchers[name]?.removeValue(forKey: id) else { return }
    watcher.channel.endStream()
    timers.removeValue(forKey: id)?.cancel()
    if watchers[name]?.isEmpty == true { watchers[name] = nil }
    evictLater()
    guard watchers.isEmpty else { return }
    for follower in followers { follower.cancel() }
    followers = []
  }
}
