import ACME
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Primitives
import Problems
import Telemetry

/// Registers accounts and orders certificates while this node holds the CA role. All durable state is in the Raft log.
actor CertificateController: NodeComponent {
  private let node: OrderingNode
  private let reconciler: Reconciler
  private var ledger: CertificateRecords?
  /// A configuration revision known to need no accounts or certificates.
  private var idleRevision: LogIndex?
  /// The role epoch in which this node last caught up with the Raft log.
  private var epoch: RoleEpoch?
  private var steps: [ObjectKey: Task<Void, Never>] = [:]
  private var slots = StepSlots()
  private var teams: Set<String> = []
  private var pauses: [ObjectKey: Backoff] = [:]
  private var clients: [ObjectKey: (request: String, client: AuthorityClient)] = [:]
  /// Cached, since computing the problems decodes every object that can request a certificate, and `top` asks every second.
  private var cachedProblems: (revision: LogIndex, at: Int64, problems: [Problem])?

  init(on node: OrderingNode) {
    self.node = node
    reconciler = Reconciler(node.cluster, on: [.objects, .auxiliary, .trust], holding: .certificateAuthority)
  }

  func run() async {
    await reconciler.run {
      guard let due = await advance() else { return .never }
      let milliseconds = min(due - node.clock.seconds, OrderLimits.sleepMax) * 1000 - Int64(node.clock.milliseconds() % 1000)
      return .after(.milliseconds(max(1, milliseconds)))
    } resign: {
      ledger = nil
      clients = [:]
      pauses = [:]
    }
    for step in steps.values { step.cancel() }
  }

  func problems() async -> [Problem] {
    let view = node.cluster.view
    let now = node.clock.seconds
    if let cachedProblems, cachedProblems.revision == view.control.storeRevision,
      (0..<OrderLimits.problemMemory).contains(now - cachedProblems.at)
    {
      return cachedProblems.problems
    }
    let problems = CertificateReports(view, at: now).problems
    cachedProblems = (view.control.storeRevision, now, problems)
    return problems
  }

  nonisolated func metrics() async -> [MetricFamily] {
    OrderMetrics.families(of: CertificateReports(node.cluster.view, at: node.clock.seconds).all)
  }

  /// Starts the account and order steps that are due, and returns the time of the next check.
  private func advance() async -> Int64? {
    let soon = node.clock.seconds + OrderLimits.recheck
    let control = node.cluster.view.control
    guard control.revision != idleRevision else { return nil }
    ledger = CertificateRecords(control, after: ledger)
    guard ledger?.isEmpty == false else {
      // Release the ledger, which would keep an old Raft state in memory.
      ledger = nil
      idleRevision = control.revision
      return nil
    }
    guard let currentEpoch = await node.cluster.epoch(of: .certificateAuthority), node.cluster.secrets.isShared else {
      return soon
    }
    if epoch != currentEpoch {
      // The previous role holder's last step may be committed but not yet applied here.
      do { try await node.cluster.catchUp(deadline: .now + OrderLimits.clusterTime) } catch { return soon }
      epoch = currentEpoch
    }
    let view = node.cluster.view
    let current = CertificateRecords(view.control, after: ledger)
    ledger = current
    teams = view.control.rights.teamNames
    clients = clients.filter { current.plan.issuers[$0.key] != nil }
    return (advanceAccounts(current) + advanceOrders(current, view)).min()
  }

  private func team(of key: ObjectKey) -> String? { teams.contains(key.namespace) ? key.namespace : nil }

  /// Runs a step in a task, unless the object already has one or no slot is free. If `work` returns false, for no progress, the
  /// object's next step waits for a growing pause.
  private func begin(_ key: ObjectKey, makesKey: Bool = false, _ work: @escaping @Sendable () async -> Bool) {
    // The end of a step wakes this actor again.
    guard steps[key] == nil, slots.hasRoom(team: team(of: key), makesKey: makesKey) else { return }
    slots.take(for: key, team: team(of: key), makesKey: makesKey)
    steps[key] = Task {
      if await work() {
        pauses[key] = nil
      } else {
        try? await Task.sleep(for: pauses[key, default: OrderLimits.polling].next())
      }
      steps[key] = nil
      slots.release(key)
      reconciler.wake()
    }
  }

  private func client(of issuer: CertificatePlan.Issuer, _ ledger: CertificateRecords) throws -> AuthorityClient {
    let request = ledger.request(of: issuer)
    if let cached = clients[issuer.key], cached.request == request { return cached.client }
    guard let account = issuer.spec.acme else { throw ACMEProblem("it is not of type acme") }
    let key = try IssuedSecrets(control: ledger.control, seal: node.cluster.secrets).accountKey(of: issuer)
    let client = try AuthorityClient(account, of: issuer.key, key: key, on: node)
    clients[issuer.key] = (request, client)
    return client
  }

  /// Deletes the account records of removed issuers, and starts the registrations that are due.
  /// Returns when the others are due.
  private func advanceAccounts(_ ledger: CertificateRecords) -> [Int64] {
    for record in ledger.control.auxiliary.mesh[CertificateRecords.accounts].keys {
      let isClusterScoped: Bool = record.namespace == "@"
      let key = ObjectKey(isClusterScoped ? .clusterIssuer : .issuer, of: record)
      guard ledger.plan.issuers[key] == nil else { continue }
      begin(key) { [node] in await node.write([record: nil], over: ledger.control) == nil }
    }
    return ledger.plan.issuers.values.compactMap { issuer in
      guard issuer.spec.obstacle == nil, let due = (ledger.currentRegistration(of: issuer) ?? AccountRecord()).due else {
        return nil
      }
      guard due <= node.clock.seconds else { return due }
      let step = AccountStep(issuer: issuer, ledger: ledger, client: Result { try client(of: issuer, ledger) }, node: node)
      begin(issuer.key, step.run)
      return nil
    }
  }

  /// Starts the next step of each certificate that has one due. Returns the times at which the others need another look.
  private func advanceOrders(_ ledger: CertificateRecords, _ view: ClusterView) -> [Int64] {
    let now = node.clock.seconds
    let validating = ledger.issuances.filter { !$0.value.validations.isEmpty }
    let wanted = ledger.plan.certificates.filter { $0.value.obstacle == nil }.keys
    func rank(_ key: ObjectKey) -> (Int, ObjectKey) { (ledger.issuances[key]?.order == nil ? 1 : 0, key) }
    // Orders in progress come first, so that their challenges do not wait for a thousand others to generate keys.
    let keys = Set(wanted).union(ledger.issuances.keys).filter { steps[$0] == nil }.sorted { rank($0) < rank($1) }
    // A CA may merge orders with the same `orderName`, so only one of them may be open at a time.
    var openOrderNames: Set<String> = Set(
      ledger.issuances.compactMap { key, issuance in
        guard let phase = issuance.order?.phase, phase != .issued else { return nil }
        let isPlacedOrBeingPlaced: Bool = phase != .keyed || steps[key] != nil
        guard isPlacedOrBeingPlaced else { return nil }
        return ledger.goal(of: key)?.orderName
      })
    return keys.compactMap { key -> Int64? in
      guard slots.hasRoom(team: team(of: key), makesKey: false) else { return nil }
      let issuance = ledger.issuances[key] ?? Issuance()
      let certificate = ledger.plan.certificates[key]
      let issuer = certificate.flatMap { ledger.plan.issuers[$0.issuer] }
      var goal = ledger.goal(of: key)
      goal?.validations = validating.filter { $0.key != key }.flatMap(\.value.validations)
      let step = issuance.next(goal, at: now)
      if case .rest(let end) = step { return end }
      if step == .makeKey || step == .present, let certificate, ledger.hindrance(to: certificate, in: view) != nil {
        return now + OrderLimits.recheck
      }
      if case .place = step, let goal {
        guard !openOrderNames.contains(goal.orderName) else { return now + OrderLimits.recheck }
        openOrderNames.insert(goal.orderName)
      }
      let work = OrderStep(
        key: key, step: step, issuance: issuance, goal: goal, ledger: ledger,
        client: issuer.flatMap { try? client(of: $0, ledger) },
        node: node)
      begin(key, makesKey: step == .makeKey, work.run)
      return nil
    }
  }
}

extension CertificateRecords {
  fileprivate var isEmpty: Bool { plan.issuers.isEmpty && issuances.isEmpty && control.auxiliary.mesh[Self.accounts].isEmpty }
}
