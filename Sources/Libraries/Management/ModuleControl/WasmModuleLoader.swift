import Cluster
import Dispatch
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Transport
import WebAssembly

/// Fetches and compiles the mesh's WebAssembly modules, and hands them to the proxy threads.
///
/// A module is loaded from this node's disk, else from another node, else from its origin. To spare the origin, only the first
/// live control node in name order fetches from there, and the other control nodes wait for its copy. If that node fails, the
/// next one fetches. No control node waits longer than `ModuleLimits.peerWait`.
///
/// Worker nodes serve no copies. A worker node fetches from the origin itself, and asks a control node only for a module whose
/// pull Secret the worker node lacks.
public actor WasmModuleLoader {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let proxy: ProxyRuntime
  private let fetcher: ModuleFetcher
  private let files: ModuleFiles
  private let tell: @Sendable (Notice) -> Void
  private var tasks: [ModuleSource: Task<Void, Never>] = [:]
  private var loaded = LoadedModules()
  private var publication: Task<Void, Never>?
  /// Modules are compiled on this queue, since that would block one of Swift's few threads for seconds.
  private let queue = DispatchQueue(label: "modules")

  /// - Parameter library: the path of Wasmtime's library, or nil to search the usual places.
  public init(
    cluster: ClusterRuntime, system: SocketActorSystem, proxy: ProxyRuntime, fetcher: ModuleFetcher, directory: String,
    library: String?, tell: @escaping @Sendable (Notice) -> Void
  ) {
    self.cluster = cluster
    self.system = system
    self.proxy = proxy
    self.fetcher = fetcher
    self.tell = tell
    files = ModuleFiles(directory: directory)
    Wasmtime.use(library: library)
  }

  /// Replaces the set of wanted modules: loads the new ones and drops the rest.
  public func want(_ sources: Set<ModuleSource>) {
    guard sources != Set(tasks.keys) else { return }
    files.removeUnused(keeping: sources.union(tasks.keys).map(\.key))
    for source in tasks.keys where !sources.contains(source) {
      tasks.removeValue(forKey: source)?.cancel()
      publish(nil, of: source)
    }
    for source in sources where tasks[source] == nil { tasks[source] = Task { await keep(source) } }
  }

  public func close() { for task in tasks.values { task.cancel() } }

  public var isLoading: Bool { tasks.keys.contains { loaded[$0] == nil } }

  /// A problem for each module that is not ready.
  public var problems: [Problem] {
    tasks.keys.compactMap { source -> Problem? in
      switch loaded[source] {
      case nil: Problem(.loading, "the module \(source.shownURL) is being loaded")
      case .failure(let error)?: Problem(.moduleLoad, "the module \(source.shownURL) is not loaded: \(error)")
      case .success?: nil
      }
    }.sorted { $0.text < $1.text }
  }

  func part(_ key: String, at offset: Int) -> ModulePart { part(of: tasks.keys.first { $0.key == key }, at: offset) }

  func meshWidePart(_ key: String, at offset: Int) -> ModulePart {
    part(of: tasks.keys.first { $0.isForWorkerNodes && $0.sealedKey == key }, at: offset)
  }

  private func part(of source: ModuleSource?, at offset: Int) -> ModulePart {
    guard let source else { return ModulePart() }
    return files.part(source.key, at: offset) ?? ModulePart(hasFailed: loaded[source] != nil)
  }

  /// Tries to load the module until that succeeds, and reports each new reason for a failure.
  private func keep(_ source: ModuleSource) async {
    var backoff = ModuleLimits.backoff
    var lastReason = ""
    while !Task.isCancelled {
      var pause = backoff.next()
      do {
        let module = try await load(source)
        if !Task.isCancelled { publish(.success(module), of: source) }
        return
      } catch {
        if let busy = error as? BusyOrigin { pause = max(pause, busy.pause) }
        let reason = String(String.UnicodeScalarView("\(error)".unicodeScalars.filter { !$0.steersTerminals }))
        if !Task.isCancelled, reason != lastReason {
          lastReason = reason
          tell(.bad("the module \(source.shownURL) is not loaded: \(reason)"))
          publish(.failure(WasmError(reason)), of: source)
        }
      }
      try? await Task.sleep(for: pause)
    }
  }

  private func publish(_ result: Result<WasmModule, WasmError>?, of source: ModuleSource) {
    publication = Task { [publication] in
      await publication?.value
      var next = loaded
      next[source] = result
      // A module counts as loaded only once the proxy threads have it.
      await proxy.use(next)
      loaded = next
    }
  }

  private func load(_ source: ModuleSource) async throws -> WasmModule {
    _ = try Wasmtime.load()
    let key = source.key
    if let module = try? await onQueue({ [files] in try files.load(key) }) { return module }
    let peerCopy = try await fromPeers(source)
    if peerCopy == nil, source.lacksCredentials {
      throw WasmError("no control node has it, and only those have its pull Secret")
    }
    let packed = if let peerCopy { peerCopy } else { try await fetcher.fetch(source) }
    let module = try await onQueue { [files] in
      let bytes = try ModuleArchive.unpack(packed)
      if source.scheme != "oci", let expected = source.sha256 { try bytes.check(digest: expected, of: "the module") }
      return try files.compileAndKeep(bytes, as: key)
    }
    tell(.good("loaded the module \(source.shownURL) from \(peerCopy == nil ? "its origin" : "another node")"))
    return module
  }

  private func onQueue(_ work: @escaping @Sendable () throws -> WasmModule) async throws -> WasmModule {
    try await withCheckedThrowingContinuation { continuation in
      queue.async { continuation.resume(with: Result(catching: work)) }
    }
  }

  /// Gets the module from another node. Returns nil if this node should fetch it from the origin itself.
  private func fromPeers(_ source: ModuleSource) async throws -> [UInt8]? {
    let localName = cluster.local.name
    let deadline = ContinuousClock.now + ModuleLimits.peerWait
    guard !cluster.isWorker || source.lacksCredentials else { return nil }
    waiting: while ContinuousClock.now < deadline {
      for node in cluster.view.members.filter(\.state.isLive).map(\.name).sorted() where node != localName {
        guard cluster.view.isControlNode(node),
          let whole = try? await download(source, from: node)
        else { continue }
        if whole.digest != nil { return whole.bytes }
        // The peer has no copy yet. Wait for one if it is the peer's turn to fetch, or this node cannot fetch at all.
        let dependsOnPeer: Bool = node < localName || source.lacksCredentials
        if dependsOnPeer, !whole.hasFailed {
          try await Task.sleep(for: ModuleLimits.peerPause)
          continue waiting
        }
      }
      break
    }
    return nil
  }

  /// Fetches a peer's copy part by part. The result has no digest if the peer has no copy.
  private func download(_ source: ModuleSource, from node: NodeName) async throws -> ModulePart {
    var bytes: [UInt8] = []
    while bytes.count <= ModuleLimits.bytes {
      let part = try await Self.ask(node, source, at: bytes.count, system)
      guard let digest = part.digest else { return part }
      if part.bytes.isEmpty {
        try bytes.check(digest: digest, of: "the copy of \(node)")
        return ModulePart(digest: digest, bytes: bytes)
      }
      bytes += part.bytes
    }
    return ModulePart(hasFailed: true)
  }

  private static func ask(_ node: NodeName, _ source: ModuleSource, at offset: Int, _ system: SocketActorSystem) async throws
    -> ModulePart
  {
    try await RemoteCall.with(timeout: ModuleLimits.peerTime) {
      let actor = try ModuleActor.on(node, using: system)
      return try await source.lacksCredentials ? actor.meshWidePart(source.key, offset) : actor.part(source.key, offset)
    }
  }
}

extension ModuleSource {
  /// The module's cache key on disk and between nodes. It includes the credentials, so a private image's name is not enough.
  fileprivate var key: String { lacksCredentials ? sealedKey : key(with: [credentials, version]) }

  /// The module's key on worker nodes without the pull Secret. Its extra part keeps it distinct from keys with credentials.
  fileprivate var sealedKey: String { key(with: [[], version, []]) }

  private func key(with parts: [[UInt8]]) -> String {
    ([Array(url.utf8), Array((sha256 ?? "").utf8)] + parts).flatMap { SHA256.hash($0) }.hexDigest
  }

  /// The URL for messages. It lacks the query, which may hold a signature.
  fileprivate var shownURL: Substring { url.prefix { $0 != "?" } }
}

extension [UInt8] {
  var hexDigest: String { hexString(SHA256.hash(self)) }

  func check(digest expected: String, of subject: String) throws {
    let found = hexDigest
    if found != expected { throw WasmError("\(subject) has the sha256 \(found), not \(expected)") }
  }
}
