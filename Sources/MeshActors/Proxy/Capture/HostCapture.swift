import Capture
import Cluster
import Glibc
import Networking
import Primitives
import Proxy
import SnapshotModel
import Transport

/// Keeps the host's packet rules in sync with the captured workloads and their PeerAuthentication. A node without such workloads
/// never opens nftables.
public actor HostCapture {
  private let node: NodeName
  private let incarnation: UInt64
  /// Lists the outbound ports that have rules, for the node's next process.
  private let recordPath: String
  private let warn: @Sendable (String) -> Void

  private var firewall: HostFirewall?
  private var wanted: [CapturedWorkload] = []
  private var closedPorts: [ClosedPorts] = []
  /// Whether connections of detached workloads still need the rules that translate and route their packets.
  private let hasLeftovers: @Sendable () async -> Bool
  private var keepsLeftovers: Bool = false
  private var loaded: Loaded?
  private var failure: String?
  private var listenerErrors: [UInt16: SystemError] = [:]
  /// The outbound ports of the previous process's workloads. Its rules stay until they have all re-registered.
  private var awaitedPorts: Set<UInt16>
  private let takeoverDeadline = ContinuousClock.now + CaptureLimits.takeoverTimeout
  /// Checks the rules regularly, from the first `apply` that needs any until they are cleared.
  private var repairs: Task<Void, Never>?
  private var isStopped = false

  private struct Loaded: Equatable {
    var workloads: [CapturedWorkload]
    var groupIDs: [UInt64?]
    var isTakingOver: Bool
    var closedPorts: [ClosedPorts]
    var hasLeftovers: Bool
  }

  public init(
    node: NodeName, incarnation: UInt64, directory: String, hasLeftovers: @escaping @Sendable () async -> Bool,
    warn: @escaping @Sendable (String) -> Void
  ) {
    self.hasLeftovers = hasLeftovers
    self.node = node
    self.incarnation = incarnation
    self.warn = warn
    recordPath = "\(directory)/captured-ports"
    let record = (try? readFile(recordPath, bytesMax: WorkloadLimits.outboundPortsMax * "65535\n".count)) ?? []
    awaitedPorts = Set(String(decoding: record, as: UTF8.self).split(separator: "\n").compactMap { UInt16($0) })
  }

  /// Updates the packet rules for a snapshot that the proxy serves.
  func apply(
    _ settings: [WorkloadKey: HostCaptureSettings], _ snapshot: MeshSnapshot, _ listeners: [ListenerStatus],
    closing closed: [ClosedPorts]
  ) async {
    let wantsRules = !settings.isEmpty || !closed.isEmpty
    let mayHaveRules = !awaitedPorts.isEmpty || repairs != nil
    guard wantsRules || mayHaveRules else { return }
    keepsLeftovers = await hasLeftovers()
    closedPorts = closed
    wanted = snapshot.localWorkloads.compactMap { local in
      let facts = snapshot.workloads[local.workload]
      guard let own = WorkloadKey(facts).flatMap({ settings[$0] }), let port = local.outboundPort else { return nil }
      let egress = local.listeners.filter(\.isEgress).flatMap { egress in
        let kind = ProxyListener.Kind.sidecar(workload: facts.key, bind: egress.bind, port: egress.port)
        return listeners.filter { $0.error == nil && $0.listener.kind == kind }.map(\.listener.address)
      }
      let demand = local.access.mutualTLS
      return CapturedWorkload(
        own, outboundPort: port, isStrict: demand.isStrict, exceptions: demand.exceptions, egressListeners: egress)
    }
    listenerErrors = [:]
    for status in listeners where status.error != nil && status.listener.address.ip?.isLoopback == true {
      listenerErrors[status.listener.address.port ?? 0] = status.error
    }
    if repairs == nil { repairs = Task { await self.repairRegularly() } }
    reconcile()
  }

  /// Returns once a workload's traffic is captured: its application must not start earlier.
  public func waitUntilLoaded(_ settings: HostCaptureSettings) async throws {
    let deadline = ContinuousClock.now + CaptureLimits.takeoverTimeout
    while !isStopped, ContinuousClock.now < deadline {
      if let workload = loaded?.workloads.first(where: { $0.settings == settings }) {
        let inbound = settings.capturesInbound ? listenerErrors[HostRules.inboundPort] : nil
        guard let error = listenerErrors[workload.outboundPort] ?? inbound else { return }
        throw MeshError(.conflict, "capturing needs a port that another program has: \(error)")
      }
      if let failure { throw MeshError(.invalid, failure) }
      try await Task.sleep(for: .milliseconds(20))
    }
    throw MeshError(.unavailable, "node \(node) is starting or stopping")
  }

  /// Whether this process's rules redirect calls now.
  public var isCapturing: Bool { loaded?.workloads.isEmpty == false && !isStopped && !DescriptorStore.shared.isFrozen }

  public func takeStrictResets() -> [StrictResets] {
    guard !DescriptorStore.shared.isFrozen, wanted.contains(where: \.refusesPlainText) else { return [] }
    return firewall?.takeStrictResets() ?? []
  }

  /// Removes this process's rules. Without a successor, traffic bypasses the proxy where the base nftables table allows.
  public func stop() {
    isStopped = true
    repairs?.cancel()
    firewall = nil
    HostFirewall.dropInheritedTables()
  }

  private func repairRegularly() async {
    while (try? await Task.sleep(for: CaptureLimits.repairInterval)) != nil, !isStopped, !DescriptorStore.shared.isFrozen {
      if loaded != nil, let firewall {
        try? firewall.addRoutes()
        if (try? firewall.hasBaseTable()) == false {
          warn("the nftables table \(HostRules.baseTableName) was removed by another program, and is loaded again")
          loaded = nil
        }
      }
      if keepsLeftovers { keepsLeftovers = await hasLeftovers() }
      reconcile()
    }
  }

  /// Loads the wanted rules if they differ from the loaded ones, or removes the rules if none are needed.
  /// During a takeover, which lasts until the previous process's workloads have registered again, that process's rules stay.
  private func reconcile() {
    guard !isStopped, !DescriptorStore.shared.isFrozen else { return }
    awaitedPorts = ContinuousClock.now < takeoverDeadline ? awaitedPorts.subtracting(wanted.map(\.outboundPort)) : []
    let groupIDs = wanted.map(\.settings.selector.controlGroup?.id)
    // During a takeover, the units that seem to have stopped are about to register again.
    var next = Loaded(
      workloads: wanted, groupIDs: groupIDs, isTakingOver: !awaitedPorts.isEmpty,
      closedPorts: awaitedPorts.isEmpty ? closedPorts : [], hasLeftovers: keepsLeftovers)
    for index in wanted.indices where wanted[index].settings.selector.controlGroup != nil && groupIDs[index] == nil {
      next.workloads[index].hasProcesses = false
    }
    let needsRules = !wanted.isEmpty || !next.closedPorts.isEmpty || (keepsLeftovers && !next.isTakingOver)
    do {
      if needsRules {
        if next != loaded { try load(next) }
      } else if !next.isTakingOver {
        try clear()
      } else {
        firewall = nil
        loaded = nil
      }
      failure = nil
    } catch {
      if failure != "\(error)" { warn("capture: \(error)") }
      failure = "\(error)"
    }
  }

  private func load(_ next: Loaded) throws {
    let firewall = try self.firewall ?? HostFirewall(node: node.string, incarnation: incarnation)
    self.firewall = firewall
    let ports = awaitedPorts.union(next.workloads.map(\.outboundPort)).sorted()
    // A failed write is only a warning, since a full disk must not keep a port from becoming STRICT.
    do { try replaceFile(recordPath, with: Array(ports.map { "\($0)\n" }.joined().utf8), mode: 0o600) } catch {
      warn("\(error)")
    }
    let didHold = firewall.holdsSYNs
    try firewall.load(
      HostRules(next.workloads, closing: next.closedPorts, hasLeftovers: next.hasLeftovers), keepingRefusals: next.isTakingOver)
    if didHold, !firewall.holdsSYNs {
      warn(
        "capture: this kernel cannot queue packets, so `connect` to a closed port succeeds: modprobe -a nft_queue nfnetlink_queue"
      )
    }
    if !next.isTakingOver { HostFirewall.dropInheritedTables() }
    loaded = next
  }

  private func clear() throws {
    HostFirewall.dropInheritedTables()
    if let firewall { try firewall.clear() } else if fileExists(recordPath) { try removeLeftovers() }
    firewall = nil
    loaded = nil
    unlink(recordPath)
    repairs?.cancel()
    repairs = nil
  }

  /// Removes the previous process's rules, unless another node has taken them over or this one lacks the privilege.
  private func removeLeftovers() throws { try (try? HostFirewall(node: node.string, incarnation: incarnation))?.clear() }
}

extension WorkloadListener {
  /// Whether this is an egress listener, whose clients call with the workload's identity.
  var isEgress: Bool { table != nil }
}
