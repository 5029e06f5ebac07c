import Admin
import CLinux
import Cluster
import FeatureSupport
import FoundationEssentials
import Glibc
import MeshActors
import Networking
import NodeSetup
import Primitives
import Proxy

/// How a node is started, beside what the cluster file says.
public struct StartOptions: Sendable {
  public var workers: Int
  /// How long running requests may go on once the node is told to stop; nil: as the mesh's configuration says.
  public var drain: Duration?
  /// nil: standard error.
  public var logFile: String?
  /// The join token, for a node that is not listed in the other nodes' cluster files.
  public var token: JoinTokenText?
  /// The token of the site whose guest this node becomes.
  public var siteToken: String?
  /// Whether a node that left the cluster permanently should rejoin it.
  public var rejoins: Bool
  /// The program and arguments that a reload starts.
  public var reloadCommand: [String] = []
  /// Whether this start is a reload, in which the previous process serves until this one accepts connections.
  var isReload = false
  /// Whether systemd runs the node, which then starts without a log that it cannot open.
  var isService = false
  public init(workers: Int, drain: Duration?, logFile: String?, token: JoinTokenText? = nil, rejoins: Bool = false) {
    self.token = token
    self.rejoins = rejoins
    self.workers = workers
    self.drain = drain
    self.logFile = logFile
  }
}

/// Thrown at start-up if the node left the cluster permanently and was not told to rejoin.
public struct Departed: Error, CustomStringConvertible {
  public let node: NodeName

  public var description: String {
    "node \(node) has left the cluster and stays out; to bring it back: mesh-node start --rejoin --node \(node)"
  }

  /// Aborts the start of a departed node, which a supervisor may restart, unless it was told to rejoin.
  static func check(_ storage: NodeStorage, _ node: NodeName, _ options: StartOptions) throws {
    guard try storage.value(StoredFact.departure) != nil else { return }
    guard options.rejoins || options.token != nil else { throw Departed(node: node) }
    storage.set(StoredFact.departure, nil)
  }
}

/// The life of a node process: start, serve until told to stop, leave in order.
public enum NodeProcess {
  /// The signal that stops a node for an immediate restart: the `RestartKillSignal` of its systemd unit.
  public static let restartSignal = SIGUSR1
  /// The control loop reports signals at once. This polling interval is the fallback if that loop hangs.
  private static let signalInterval: Duration = .seconds(3)

  /// Returns the signals that have arrived since it was last called.
  public typealias PendingSignals = @Sendable () -> [Int32]
  /// Sends a report to the node's admin socket, and waits for the reply for at most that long.
  public typealias AskSuccessor = @Sendable (ReplacedReport, _ timeout: Duration) async throws -> ReplacedUpdate

  /// Runs until a signal, `mesh-node node leave` or `mesh-node node reload`. A second signal ends it at once.
  ///
  /// - Parameter signals: a descriptor that becomes readable when `pending` has something.
  public static func run(
    file: ClusterFile, node: ClusterFile.Node, options: StartOptions, replacing predecessor: Predecessor?,
    askSuccessor: @escaping AskSuccessor, signals: Int32, pending: @escaping PendingSignals
  ) async throws {
    do {
      let hasMoved = try await live(file, node, options, predecessor, askSuccessor, signals, pending)
      await LogOutput.flushAll()
      if hasMoved { try RestartInPlace.run(options.reloadCommand) }
    } catch {
      await LogOutput.flushAll()
      throw error
    }
  }

  /// Returns whether the node has to start again at another address.
  private static func live(
    _ file: ClusterFile, _ node: ClusterFile.Node, _ options: StartOptions, _ predecessor: Predecessor?,
    _ askSuccessor: @escaping AskSuccessor, _ signals: Int32, _ pending: @escaping PendingSignals
  ) async throws -> Bool {
    Allocator.limitArenas(workers: options.workers)
    let watchdog = Watchdog()
    var options = options
    options.isReload = predecessor != nil
    options.isService = ServiceStart.isUnderSystemd
    let log = try NodeLog(node: node.name.string, path: options.logFile, isService: options.isService)
    log.takeCrashes()
    do {
      _ = try ProcessSettings.raiseDescriptorLimit()
      try ProcessSettings.protectMemory()
    } catch { log.warning("\(error)") }
    var placement = NodePlacement(of: node, in: file)
    if predecessor == nil {
      // Take over the inherited sockets before waiting for the addresses, since those sockets work without their address.
      DescriptorStore.shared.activate(inheriting: RestartInPlace.inheritedDescriptors())
      if options.isService, try await !ServiceStart.awaitAddresses(of: &placement, log, pending) { return false }
    }
    let node = placement.node
    if let note = NodePlacement.note(of: node, in: file) { log.warning(note) }
    try KnownMembers(of: node, in: file)?.checkBeforeStart(hasToken: options.token != nil)
    if let predecessor {
      try file.checkBeforeReload(of: node, replacing: predecessor)
      DescriptorStore.shared.activate(inheriting: try await predecessor.takeOver())
    }
    let runtime = try await NodeRuntime(file: file, node: node, options: options, log: log)
    placement.rememberSubnets()
    ForeignPortRecord.attach(to: runtime.proxy.foreignPorts, runtime.parts)
    try await runtime.start()
    if let process = predecessor?.process { runtime.features.replaced.expect(process, at: EventLoop.monotonicNow()) }
    await predecessor?.dismiss()
    ServiceManager.notify("READY=1", "STATUS=")
    await runtime.components.start(.established)
    let moving = Task { [placement] in await runtime.stopWhenMoved(placement) }
    let attention = await runtime.lifecycle.attention
    runtime.loop.post { _ = try? runtime.loop.register(signals, SignalWatch(attention)) }
    watchdog?.watch([runtime.loop] + runtime.proxy.loops)
    try await serve(runtime, watchdog, askSuccessor, pending)
    moving.cancel()
    log.info("stopped")
    if let reason = await runtime.lifecycle.reasonToEnd { throw StartFailure(reason) }
    // After a reload, moving to the new address is left to the successor process.
    return await moving.value && !DescriptorStore.shared.isFrozen
  }

  private static func serve(
    _ runtime: NodeRuntime, _ watchdog: Watchdog?, _ askSuccessor: @escaping AskSuccessor, _ pending: @escaping PendingSignals
  ) async throws {
    while await !runtime.lifecycle.isAskedToEnd {
      if let signal = pending().first(where: isEnd) {
        ServiceManager.askForTimeToStop()
        if signal == restartSignal {
          runtime.log.info("stopping for a restart; the workloads stay published")
          for descriptor in await runtime.stopForRestart().values { close(descriptor) }
          return
        }
        runtime.log.info("stopping (\(signal == SIGINT ? "SIGINT" : "SIGTERM")); a second signal ends it at once")
        break
      }
      if case .begun(let successor, let drain) = await runtime.lifecycle.reload {
        runtime.log.info("reloading: process \(successor.process) takes over")
        watchdog?.release()
        guard await runtime.handOver(to: successor, isToldToEnd: { pending().contains(where: isEnd) }) else {
          _ = await runtime.proxy.drain(within: ReloadLimits.restartDrain)
          return await runtime.stopProxy()
        }
        await ReplacedProcess(
          parts: runtime.parts, proxy: runtime.proxy, snapshots: runtime.snapshots, identities: runtime.identities,
          sites: runtime.nodeFeatures.sites, ownTraffic: runtime.ownTraffic, drain: drain, ask: askSuccessor
        ).serve { pending().contains(where: isEnd) }
        return await runtime.stopProxy()
      }
      // Restart to adopt the leader's state, since its revisions may repeat or go back and all caches rely on their order.
      if let state = await runtime.lifecycle.replacement {
        let descriptors = await runtime.stopForRestart()
        try OfflineRecovery.replaceHistory(
          by: state, directory: runtime.parts.directory, cluster: runtime.file.cluster.string, node: runtime.node.name)
        await LogOutput.flushAll()
        try RestartInPlace.run(runtime.options.reloadCommand, keeping: descriptors)
      }
      await runtime.lifecycle.attention.wait(atMost: signalInterval)
    }
    await stop(runtime, pending)
  }

  private static func stop(_ runtime: NodeRuntime, _ pending: @escaping PendingSignals) async {
    let second = Task {
      while !Task.isCancelled {
        if pending().contains(where: isEnd) {
          runtime.log.warning("ended at once by a second signal")
          await LogOutput.flushAll(within: LogLimits.hurriedFlushTime)
          cl_end_process(1)
        }
        try? await Task.sleep(for: .milliseconds(50))
      }
    }
    if let warning = CutOffApplications(await runtime.workloads.registrations).warning { runtime.log.warning(warning) }
    await runtime.stop(drain: runtime.options.drain)
    second.cancel()
  }

  static func isEnd(_ signal: Int32) -> Bool { [SIGTERM, SIGINT, restartSignal].contains(signal) }
}

private final class SignalWatch: EventHandler {
  private let attention: Wakeup

  init(_ attention: Wakeup) { self.attention = attention }

  func ready(_ readiness: Readiness) { attention.signal() }
}

extension CutOffApplications {
  fileprivate init(_ registrations: [WorkloadRegistration]) {
    self.init(named: registrations.filter { !$0.isGateway }.map { "\($0.key)" })
  }
}
