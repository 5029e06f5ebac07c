import Capture
import Cluster
import Glibc
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Transport

/// Keeps the host's packet rules in sync with the captured workloads and the restricted ports. A node that has neither never
/// opens nftables.
public actor HostCapture {
  private let node: NodeName
  private let incarnation: UInt64
  /// Lists the outbound ports that have rules, for the node's next process.
  private let recordPath: String
  private let warn: @Sendable (String) -> Void
  /// False for one of several nodes that share a machine, as in the demo. It has rules only for what is explicitly captured.
  private let hasOwnHost: Bool
  private let hasFirewall: Atomic<Bool> = Atomic(false)
  /// The guards that the next boot would restore.
  private var stored: StoredGuards?
  private let store: @Sendable (StoredGuards?) throws -> Void

  private var firewall: HostFirewall? { didSet { hasFirewall.store(firewall != nil, ordering: .relaxed) } }
  private var wanted: [CapturedWorkload] = []
  private var guards: [PortGuard] = []
  /// The further addresses at which each guard's application has been seen to listen.
  private var furtherAddresses: [PortGuard: Set<IPAddress>] = [:]
  /// Where the node and its workloads listen.
  private var takenPlaces: Set<SocketAddress> = []
  /// The outbound ports of all workloads, and of those that have rules.
  private var outboundPorts: (all: [UInt16], withRules: [UInt16]) = ([], [])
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
  private var hasStoreFailed: Bool = false

  private struct Loaded: Equatable {
    var rules: Capture.HostRules
    var outboundPorts: [UInt16]
    var isTakingOver: Bool
  }

  public init(
    node: NodeName, incarnation: UInt64, directory: String, hasOwnHost: Bool, stored: StoredGuards?,
    store: @escaping @Sendable (StoredGuards?) throws -> Void, hasLeftovers: @escaping @Sendable () async -> Bool,
    warn: @escaping @Sendable (String) -> Void
  ) {
    self.hasOwnHost = hasOwnHost
    self.stored = stored
    self.store = store
    self.hasLeftovers = hasLeftovers
    self.node = node
    self.incarnation = incarnation
    self.warn = warn
    recordPath = "\(directory)/captured-ports"
    let record = (try? readFile(recordPath, bytesMax: WorkloadLimits.outboundPortsMax * "65535\n".count)) ?? []
    awaitedPorts = Set(String(decoding: record, as: UTF8.self).split(separator: "\n").compactMap { UInt16($0) })
  }

  /// Whether this node can guard the ports of workloads that are not captured.
  nonisolated var canGuard: Bool {
    hasOwnHost && (hasFirewall.load(ordering: .relaxed) || HostFirewall.isAvailable(to: node.string))
  }

  /// Updates the packet rules for a snapshot that the proxy serves. Returns false if the kernel has refused them.
  func apply(
    _ settings: [WorkloadKey: HostCaptureSettings], _ snapshot: MeshSnapshot, _ listeners: [ListenerStatus],
    guards byWorkload: [WorkloadKey: [PortGuard]], closing stopped: [PortGuard]
  ) async -> Bool {
    let guards = byWorkload.sorted { $0.key < $1.key }.flatMap(\.value) + stopped
    let wantsRules = !settings.isEmpty || !guards.isEmpty
    let mayHaveRules = !awaitedPorts.isEmpty || repairs != nil || stored != nil
    guard wantsRules || mayHaveRules else { return true }
    keepsLeftovers = await hasLeftovers()
    self.guards = guards
    let withRules = snapshot.localWorkloads.filter { local in
      WorkloadKey(snapshot.workloads[local.workload]).map { settings[$0] != nil || byWorkload[$0] != nil } == true
    }
    outboundPorts = (snapshot.localWorkloads.compactMap(\.outboundPort), withRules.compactMap(\.outboundPort))
    let ofWorkloads = snapshot.localWorkloads.flatMap { local in
      local.ports.compactMap { SocketAddress(endpoint: local.address, port: $0.port) }
    }
    takenPlaces = Set(ofWorkloads + listeners.compactMap(\.address))
    wanted = snapshot.localWorkloads.compactMap { local in
      let facts = snapshot.workloads[local.workload]
      guard let own = WorkloadKey(facts).flatMap({ settings[$0] }), let port = local.outboundPort else { return nil }
      let egress = local.listeners.filter(\.isEgress).flatMap { egress in
        let kind = ProxyListener.Kind.sidecar(workload: facts.key, bind: egress.bind, port: egress.port)
        return listeners.filter { $0.error == nil && $0.listener.kind == kind }.map(\.listener.address)
      }
      return CapturedWorkload(own, outboundPort: port, egressListeners: egress)
    }
    listenerErrors = [:]
    for status in listeners where status.error != nil && status.listener.address.ip?.isLoopback == true {
      listenerErrors[status.listener.address.port ?? 0] = status.error
    }
    if repairs == nil { repairs = Task { await self.repairRegularly() } }
    reconcile()
    return failure == nil
  }

  /// Returns once a workload's traffic is captured: its application must not start earlier.
  public func waitUntilLoaded(_ settings: HostCaptureSettings) async throws {
    let deadline = ContinuousClock.now + CaptureLimits.takeoverTimeout
    while !isStopped, ContinuousClock.now < deadline {
      if let workload = loaded?.rules.workloads.first(where: { $0.settings == settings }) {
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
  public var isCapturing: Bool { loaded?.rules.workloads.isEmpty == false && !isStopped && !DescriptorStore.shared.isFrozen }

  public func takeStrictResets() -> [StrictResets] {
    guard !DescriptorStore.shared.isFrozen, guards.contains(where: \.refusesPlainText) else { return [] }
    return firewall?.takeStrictResets() ?? []
  }

  /// Removes this process's rules. Without a successor, traffic bypasses the proxy where the base nftables table allows.
  public func stop() {
    // Nothing would repair a flush of the last seconds.
    if loaded != nil, (try? firewall?.hasBaseTable()) == false {
      loaded = nil
      reconcile()
    }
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
    awaitedPorts = ContinuousClock.now < takeoverDeadline ? awaitedPorts.subtracting(outboundPorts.all) : []
    let isTakingOver: Bool = !awaitedPorts.isEmpty
    // During a takeover, the units that seem to have stopped are about to register again.
    let present = widenedGuards().filter { $0.isServed || !isTakingOver }
    let rules = Capture.HostRules(
      wanted.map(\.located), guards: present.map(\.located), nodeUser: geteuid(), hasLeftovers: keepsLeftovers)
    let next = Loaded(rules: rules, outboundPorts: outboundPorts.withRules, isTakingOver: isTakingOver)
    let needsRules = !wanted.isEmpty || !present.isEmpty || (keepsLeftovers && !isTakingOver)
    remember(isTakingOver ? ((stored?.guards ?? []) + present).removingRepeats() : present)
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

  private func widenedGuards() -> [PortGuard] {
    let listeners = guards.contains(where: { $0.capture?.guardedGroup == nil }) ? ListenerTable.ofThisHost.entries() ?? [] : []
    let byPort = Dictionary(grouping: listeners, by: \.port)
    let known = furtherAddresses
    furtherAddresses = [:]
    return guards.map { one in
      let found = one.furtherAddresses(among: one.declared.flatMap { byPort[$0] ?? [] }, besides: takenPlaces)
      furtherAddresses[one] = found.union(known[one] ?? [])
      return one.covering(furtherAddresses[one] ?? [])
    }
  }

  /// A failed write is only a warning, since a full disk must not keep a port from being closed. The next repair tries again.
  private func remember(_ guards: [PortGuard]) {
    let next: StoredGuards? = guards.isEmpty ? nil : StoredGuards(guards, nodeUser: geteuid())
    guard next != stored else { return }
    do {
      try store(next)
      stored = next
      hasStoreFailed = false
    } catch {
      if !hasStoreFailed { warn("after a boot, restricted ports may be open until this node runs: \(error)") }
      hasStoreFailed = true
    }
  }

  private func load(_ next: Loaded) throws {
    let firewall = try self.firewall ?? HostFirewall(node: node.string, incarnation: incarnation)
    self.firewall = firewall
    let ports = awaitedPorts.union(next.outboundPorts).sorted()
    // A failed write is only a warning, since a full disk must not keep a port from becoming STRICT.
    do { try replaceFile(recordPath, with: Array(ports.map { "\($0)\n" }.joined().utf8), mode: 0o600) } catch {
      warn("\(error)")
    }
    let didHold = firewall.holdsSYNs
    try firewall.load(next.rules, keepingRefusals: next.isTakingOver)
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
