import Membership
import Networking
import Primitives

/// Runs the registry over links, signing this node's entries and verifying all others. Confined to the control loop.
final class RegistryDriver: TimerHandler, TurnHandler {
  struct Outputs {
    var send: (_ message: [UInt8], _ node: NodeName) -> Void
    /// Called with the changed entries. The list is empty if only the first sync has ended, or the nodes' classes have changed.
    var changed: ([RegistryChange]) -> Void
    /// Called with the new registry digest, which is gossiped so that peers can detect divergence.
    var digestChanged: (UInt64) -> Void
    var gracePeriod: () -> Duration = { .zero }
  }

  private(set) var registry: Registry
  private let loop: EventLoop
  private let outputs: Outputs
  private let sign: Registry.Sign
  let verifier: EntryVerifier
  private var timer: TimerToken?
  private var dueAt: Instant = .distantFuture
  private var isDueInThisTurn: Bool = false
  private var shownDigest: UInt64 = 0

  init(loop: EventLoop, registry: Registry, sign: @escaping Registry.Sign, verifier: EntryVerifier, outputs: Outputs) {
    self.loop = loop
    self.registry = registry
    self.sign = sign
    self.verifier = verifier
    self.outputs = outputs
  }

  func start() { arm() }

  func stop() {
    if let timer = timer.take() { loop.cancel(timer) }
  }

  func receive(_ bytes: [UInt8], from peer: NodeName) {
    guard let message = try? RegistryMessage(decoding: bytes) else { return }
    let hadSynchronised = registry.hasSynchronised
    act { registry, now, effects in registry.handle(message, from: peer, verify: verifier.verify, at: now, into: &effects) }
    // Report the first sync even if no entry changed, because applications wait for it.
    if registry.hasSynchronised, !hadSynchronised { outputs.changed([]) }
  }

  func peersChanged(_ live: [NodeName]) {
    act { registry, now, _ in registry.peersChanged(live, at: now) }
  }

  func use(_ neighbourhood: Neighbourhood?) { registry.neighbourhood = neighbourhood }

  /// Called when gossip shows that a peer's registry differs from ours.
  func heard(digest: UInt64, from peer: NodeName) {
    act { registry, now, effects in registry.heard(digest: digest, from: peer, at: now, into: &effects) }
  }

  func publish(node: NodeRegistryEntry) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(node: node, sign: sign, at: now, into: &effects)
    }
  }

  func publish(workload: WorkloadRegistryEntry) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(workload: workload, sign: sign, at: now, into: &effects)
    }
  }

  func publish(addresses: [VIPClaim]) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(addresses: addresses, sign: sign, at: now, into: &effects)
    }
  }

  func publish(opaque entries: [(key: RegistryKey, body: [UInt8]?)]) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(opaque: entries, sign: sign, at: now, into: &effects)
    }
  }

  func withdraw(namespace: DNSLabel, name: DNSLabel, deletedAtMilliseconds: UInt64) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      _ = try registry.withdraw(
        namespace: namespace, name: name, deletedAtMilliseconds: deletedAtMilliseconds, sign: sign, at: now, into: &effects)
    }
  }

  func raiseIncarnation(to incarnation: UInt64) {
    try? attempt { (registry, now, effects) throws(PublishError) in
      try registry.raiseIncarnation(to: incarnation, sign: sign, at: now, into: &effects)
    }
  }

  func compact() {
    try? attempt { (registry, now, effects) throws(PublishError) in try registry.compact(sign: sign, at: now, into: &effects) }
  }

  /// Drops all entries of a node that the cluster has removed.
  func forget(_ node: NodeName) {
    act { registry, _, effects in registry.forget(node, into: &effects) }
  }

  func classify(_ classes: NodeClasses?) {
    if registry.classify(classes) { outputs.changed([]) }
  }

  func readmit(_ nodes: Set<NodeName>) { registry.readmit(nodes) }

  private func act(_ body: (inout Registry, Instant, inout [Registry.Effect]) -> Void) {
    var effects: [Registry.Effect] = []
    registry.gracePeriod = outputs.gracePeriod()
    body(&registry, EventLoop.monotonicNow(), &effects)
    perform(effects)
  }

  private func attempt(
    _ body: (inout Registry, Instant, inout [Registry.Effect]) throws(PublishError) -> Void
  ) throws(PublishError) {
    var effects: [Registry.Effect] = []
    defer { perform(effects) }
    try body(&registry, EventLoop.monotonicNow(), &effects)
  }

  private func perform(_ effects: [Registry.Effect]) {
    var changes: [RegistryChange]?
    for effect in effects {
      switch effect {
      case .send(let message, let node): outputs.send(message.encoded(), node)
      case .changed(let more): changes = (changes ?? []) + more
      case .rejected(.ownEntryAhead(let version), _): raiseIncarnation(to: version.incarnation &+ 1)
      case .rejected: break
      case .compactionDue: compact()
      }
    }
    if registry.digestHash != shownDigest {
      shownDigest = registry.digestHash
      outputs.digestChanged(shownDigest)
    }
    if let changes { outputs.changed(changes) }
    arm()
  }

  private func arm() {
    if let timer { loop.cancel(timer) }
    dueAt = registry.nextDeadline
    timer = loop.schedule(at: dueAt, self)
    if dueAt <= EventLoop.monotonicNow(), !exchange(&isDueInThisTurn, with: true) { loop.atEndOfTurn(self) }
  }

  /// Forwards pending registry entries without waiting for a timer.
  func turnEnded() {
    isDueInThisTurn = false
    if timer != nil { tick() }
  }

  func timerFired(_ token: TimerToken) {
    timer = nil
    tick()
  }

  private func tick() {
    act { registry, now, effects in
      if now > dueAt + ClusterLimits.stall { registry.markStale(at: now) }
      registry.tick(at: now, into: &effects)
    }
  }
}

/// Verifies that a registry entry is signed by its owner, and caches verified chains. Confined to the control loop.
final class EntryVerifier {
  private var trust: TrustBundle
  private let wallSeconds: () -> Int64
  /// The latest time as of which certificates are verified. It is `.max` except during `looking(backTo:)`.
  private var latestSeconds: Int64 = .max
  /// Public keys of chains that verified for an owner, by the DER bytes of the leaf.
  private var known: [[UInt8]: Verified] = [:]

  private struct Verified {
    let identity: SPIFFEID
    let key: PublicKey
    let until: Int64
    let mark: NodeMark?
  }

  init(trust: TrustBundle, wallSeconds: @escaping () -> Int64) {
    self.trust = trust
    self.wallSeconds = wallSeconds
  }

  /// If anything was removed from the trust bundle, all cached chains must be verified again.
  func update(_ trust: TrustBundle) {
    if !trust.extends(self.trust) { known = [:] }
    self.trust = trust
  }

  /// Runs `body` with certificates verified as of an earlier time. Those still valid now need no second verification.
  func looking(backTo seconds: Int64, _ body: () -> Void) {
    latestSeconds = seconds
    body()
    latestSeconds = .max
  }

  func verify(_ signed: SignedEntry, _ owner: NodeName, _ certificates: [[UInt8]]) -> Bool {
    guard let key = key(of: owner, certificates) else { return false }
    return key.isValid(signed.signature, for: signed.payload)
  }

  /// Whether the node of a cached chain is still in the cluster. A chain without a `NodeMark` has nothing to check.
  private func isStillAdmitted(_ verified: Verified) -> Bool {
    guard let mark = verified.mark, let nodes = trust.nodes else { return true }
    return nodes.admit(mark, as: verified.identity)
  }

  private func key(of owner: NodeName, _ certificates: [[UInt8]]) -> PublicKey? {
    guard let leaf = certificates.first else { return nil }
    let now = min(wallSeconds(), latestSeconds)
    if let found = known[leaf], found.identity.node == owner, now < found.until, isStillAdmitted(found) {
      return found.key
    }
    guard let chain = try? certificates.map({ try Certificate(der: $0) }),
      let identity = try? trust.verifyNode(chain: chain, at: now, as: .server), identity.node == owner,
      let first = chain.first, let key = try? first.publicKey
    else { return nil }
    if known.count >= ClusterLimits.verifiedChainsMax { known = [:] }
    known[leaf] = Verified(identity: identity, key: key, until: first.notAfter, mark: NodeMark(of: first))
    return key
  }
}
