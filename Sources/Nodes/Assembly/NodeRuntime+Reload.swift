import Admin
import AdminProtocol
import Cluster
import FeatureSupport
import Glibc
import MeshActors
import ModuleControl
import Networking
import NodeSetup
import Primitives
import Proxy
import SiteControl

/// Replacing a node's process while its workloads keep running.
extension NodeRuntime {
  // MARK: The process that ends

  /// Starts the program that is installed now. When that fails, nothing has changed.
  func prepareReload(drainSeconds: Double?) async throws -> pid_t {
    guard (0...ReloadLimits.drainMax.inSeconds).contains(drainSeconds ?? 0) else {
      throw AdminFailure(code: .invalid, message: "the drain time of a reload is between 0s and 24h")
    }
    guard lifecycle.mayReload else {
      throw AdminFailure(code: .conflict, message: "node \(node.name) is starting, stopping or reloading; try again afterwards")
    }
    guard getpid() != 1, let program = options.reloadCommand.first else {
      throw AdminFailure(code: .invalid, message: "node \(node.name) is process 1 of its container: restart the container")
    }
    lifecycle.prepareReload()
    do {
      let successor = try await Successor(program: program, of: parts)
      lifecycle.accept(successor, drain: drainSeconds.map { .seconds($0) })
      return successor.process
    } catch {
      lifecycle.abandonReload()
      throw AdminFailure(code: .invalid, message: "\(program) cannot take over, node \(node.name) runs as before: \(error)")
    }
  }

  func beginReload() { lifecycle.beginReload() }

  /// Returns when another process accepts on the listeners, and this one has only its open connections; false when this process is
  /// told to end before that.
  func handOver(to successor: Successor, isToldToEnd: @Sendable () -> Bool) async -> Bool {
    let descriptors = await freeze()
    defer { for descriptor in descriptors.values { close(descriptor) } }
    do { try await successor.start(with: descriptors) } catch {
      log.error("the new program did not start, going back to the running one: \(error)")
      guard await fallBack(with: descriptors, isToldToEnd) else { return false }
    }
    await components.stop(.replaced)
    await features.hostCapture.stop()
    _ = await proxy.drain(within: .zero)
    DescriptorStore.shared.relinquish()
    return true
  }

  /// After a failed reload, retries the current binary until it takes over. The proxy serves its last snapshot meanwhile.
  private func fallBack(with descriptors: [String: Int32], _ isToldToEnd: @Sendable () -> Bool) async -> Bool {
    var backoff = ReloadLimits.fallbackBackoff
    while true {
      do {
        let successor = try await Successor(program: Successor.runningProgram, of: parts, isFallback: true)
        servers.stopHTTP()
        try await successor.start(with: descriptors)
        return true
      } catch {
        let reason =
          "node \(node.name) serves its last configuration and takes no changes, as no program could start after a reload; "
          + "it tries again until this is mended: \(error)"
        log.error(reason)
        servers.refuseRequests(because: reason)
      }
      let next = ContinuousClock.now + backoff.next()
      while ContinuousClock.now < next {
        if isToldToEnd() { return false }
        try? await Task.sleep(for: ReloadLimits.signalInterval)
      }
    }
  }

  /// Stops the node for a restart. It ends quickly, since callers wait in the queues of the stored listeners until the next process accepts.
  ///
  /// - Returns: copies of those listeners.
  func stopForRestart() async -> [String: Int32] {
    let descriptors = await freeze()
    // Close only the ingress ports, since applications need their outbound ports to finish in-flight requests.
    await proxy.closeIngress()
    await wait(atMost: ReloadLimits.restartDrain) { await workloads.areIdle }
    _ = await proxy.drain(within: ReloadLimits.keepAliveNotice)
    await wait(atMost: ReloadLimits.restartDrain) { await proxy.statistics().requestsUnderWay == 0 }
    await stopProxy()
    return descriptors
  }

  /// Stops everything but the proxy, without deregistering anything. Returns duplicates of the stored file descriptors.
  private func freeze() async -> [String: Int32] {
    await components.stop(.replacing)
    lifecycle.isStopping = true
    await workloads.freeze()
    await snapshots.close()
    let descriptors = DescriptorStore.shared.freeze()
    await KeptCalls(proxy: proxy, storage: parts.storage).save()
    await stopControlPlane()
    await closeStorage()
    return descriptors
  }

  // MARK: The process that continues

  /// Delays accepting: clients already wait on inherited listeners, and would get errors until the workloads are known.
  func holdListeners() async {
    lifecycle.isResuming = true
    await snapshots.holdListeners()
    await workloads.expect(PreviousWorkloads(bytes: (try? parts.storage.value(StoredFact.workloads)) ?? []))
  }

  /// Accepts once the workloads of the previous process have registered again.
  func resume() async {
    await startGateways()
    await awaitWorkloads()
    for key in await workloads.missing { log.warning("workload \(key) has not registered again") }
    await workloads.expect(PreviousWorkloads())
    await awaitModules()
    await snapshots.openListeners()
    lifecycle.isResuming = false
    components.keep(Task { await self.nodeFeatures.sites.takeOverCalls() })
  }

  /// Waits for workloads to re-register for as long as more keep arriving, since there may be a thousand.
  private func awaitWorkloads() async {
    var missing = await workloads.missing.count
    var end = ContinuousClock.now + ReloadLimits.workloadReturn
    await wait(atMost: ReloadLimits.workloadReturnMax) {
      let left = await workloads.missing.count
      if left < missing { end = max(end, .now + ReloadLimits.workloadReturnPause) }
      missing = left
      return left == 0 || .now >= end
    }
  }

  /// Waits for the WebAssembly modules, since requests would skip a plug-in with `FAIL_OPEN` while its module is being loaded.
  private func awaitModules() async {
    await wait(atMost: options.isReload ? ReloadLimits.modulesAtReload : ReloadLimits.modulesAtRestart) {
      await !documents.modules.isLoading
    }
  }

  /// Drops the previous process's sockets and registry entries that nothing has claimed.
  func dropLeftovers() async {
    try? await Task.sleep(for: ReloadLimits.cleanupDelay)
    guard !isStopping else { return }
    StoredSocket.closeUnclaimed()
    if parts.isResuming { await cluster.dropPreviousEntries() }
  }

  func wait(atMost limit: Duration, until condition: () async -> Bool) async {
    let deadline = ContinuousClock.now + limit
    while ContinuousClock.now < deadline, await !condition() { try? await Task.sleep(for: .milliseconds(10)) }
  }
}
