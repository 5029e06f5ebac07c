import Membership
import Networking
import Primitives

/// Runs the registry core over links: signs this node's rows, verifies everyone else's. Confined to the control loop.
final class RegistryDriver: TimerHandler, TurnHandler {
  struct Outputs {
    var send: (_ message: [UInt8], _ node: NodeName) -> Void
    var changed: ([RowChange]) -> Void
    /// The membership shows this to peers, so that they notice differences.
    var digestChanged: (UInt64) -> Void
    var gracePeriod: () -> Duration = { .zero }
  }

  private(set) var registry: Registry
  private let loop: EventLoop
  private let outputs: Outputs
  private let sign: Registry.Sign
  private let verifier: RowVerifier
  private var timer: TimerToken?
  private var dueAt: Instant = .distantFuture
  private var isDueInThisTurn: Bool = false
  private var shownDigest: UInt64 = 0

  init(loop: EventLoop, registry: Registry, sign: @escaping Registry.Sign, verifier: RowVerifier, outputs: Outputs) {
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
    // Also news where no row has changed: applications wait for it.
    if registry.hasSynchronised, !hadSynchronised { outputs.changed([]) }
  }

  func peersChanged(_ live: [NodeName]) {
    act { registry, now, _ in registry.peersChanged(live, at: now) }
  }

  func use(_ neighbourhood: Neighbourhood?) { registry.neighbourhood = neighbourhood }

  /// Gossip showed that a peer holds other rows.
  func heard(digest: UInt64, from peer: NodeName) {
    act { registry, now, effects in registry.heard(digest: digest, from: peer, at: now, into: &effects) }
  }

  func publish(node: NodeRow) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(node: node, sign: sign, at: now, into: &effects)
    }
  }

  func publish(workload: WorkloadRow) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(workload: workload, sign: sign, at: now, into: &effects)
    }
  }

  func publish(addresses: [AddressStance]) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(addresses: addresses, sign: sign, at: now, into: &effects)
    }
  }

  func publish(opaque rows: [(key: RowKey, body: [UInt8]?)]) throws(PublishError) {
    try attempt { (registry, now, effects) throws(PublishError) in
      try registry.publish(opaque: rows, sign: sign, at: now, into: &effects)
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

  /// The cluster has removed a node: nothing is kept of it.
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
    var changes: [RowChange]?
    for effect in effects {
      switch effect {
      case .send(let message, let node): outputs.send(message.encoded(), node)
      case .changed(let more): changes = (changes ?? []) + more
      case .rejected(.ownRowAhead(let version), _): raiseIncarnation(to: version.incarnation &+ 1)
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

  /// Rows go on without the wait for a timer.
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

/// Checks that a row was signed by its owner's node key. Remembers chains that were found good. Confined to the control loop.
final class RowVerifier {
  private var trust: TrustBundle
  private let wallSeconds: () -> Int64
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

  /// A bundle that has lost something makes every chain prove itself again.
  func update(_ trust: TrustBundle) {
    if !trust.extends(self.trust) { known = [:] }
    self.trust = trust
  }

  /// Judges certificates as at an earlier time. Those that have not expired since need no second verification.
  func looking(backTo seconds: Int64, _ body: () -> Void) {
    latestSeconds = seconds
    body()
    latestSeconds = .max
  }

  func verify(_ signed: SignedRow, _ owner: NodeName, _ certificates: [[UInt8]]) -> Bool {
    guard let key = key(of: owner, certificates) else { return false }
    return key.isValid(signed.signature, for: signed.payload)
  }

  private func key(of owner: NodeName, _ certificates: [[UInt8]]) -> PublicKey? {
    guard let leaf = certificates.first else { return nil }
    let now = min(wallSeconds(), latestSeconds)
    if let found = known[leaf], found.identity.node == owner, now < found.until,
      found.mark.flatMap({ trust.nodes?.admit($0, as: found.identity) }) != false
    {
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
