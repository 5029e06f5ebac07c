import ACME
import Cluster
import Consensus
import MeshObjects
import Primitives

/// Registers accounts and orders certificates while this node holds the role certificate-authority. All that lasts is in the log.
///
/// A role of its own would be unreadable for nodes of earlier versions.
public actor CertificateController {
  private let node: OrderingNode
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  private var ledger: CertificateRecords?
  /// A revision that asks for nothing.
  private var idleRevision: LogIndex?
  /// Under which this node has caught up with the log.
  private var epoch: RoleEpoch?
  private var steps: [ObjectKey: Task<Void, Never>] = [:]
  private var slots: StepSlots = StepSlots()
  private var teams: Set<String> = []
  private var pauses: [ObjectKey: Backoff] = [:]
  private var clients: [ObjectKey: (request: String, client: AuthorityClient)] = [:]

  public init(on node: OrderingNode) { self.node = node }

  public func run() async {
    let actor = ChallengeActor(
      cluster: node.cluster, snapshots: node.snapshots, secrets: node.secrets, actorSystem: node.system)
    let follower = Task { [cluster = node.cluster, wakeups] in
      wakeups.continuation.yield()
      for await _ in cluster.changes(of: [.objects, .auxiliary, .roles, .trust]) { wakeups.continuation.yield() }
    }
    var timer: Task<Void, Never>?
    for await _ in wakeups.stream {
      timer?.cancel()
      guard let due = await advance() else { continue }
      let milliseconds = min(due - node.clock.seconds, OrderLimits.sleepMax) * 1000 - Int64(node.clock.milliseconds() % 1000)
      timer = Task { [wakeups] in
        if (try? await Task.sleep(for: .milliseconds(max(1, milliseconds)))) != nil { wakeups.continuation.yield() }
      }
    }
    for task in [follower, timer].compactMap(\.self) + steps.values { task.cancel() }
    // The system holds it weakly.
    withExtendedLifetime(actor) {}
  }

  /// Begins the steps that are due, and returns when to look again.
  private func advance() async -> Int64? {
    let soon = node.clock.seconds + OrderLimits.recheck
    guard node.cluster.view.control.roles[.certificateAuthority].holder == node.cluster.local.name else {
      (ledger, clients, pauses) = (nil, [:], [:])
      return nil
    }
    let control = node.cluster.view.control
    guard control.revision != idleRevision else { return nil }
    ledger = CertificateRecords(control, after: ledger)
    guard ledger?.isEmpty == false else {
      // It would keep an old state of the log in memory.
      (ledger, idleRevision) = (nil, control.revision)
      return nil
    }
    guard let held = await node.cluster.epoch(of: .certificateAuthority), node.cluster.secrets.isShared else { return soon }
    if epoch != held {
      // The former holder's last step may be decided, and not applied here.
      do { try await node.configuration.reachDecided(deadline: .now + OrderLimits.clusterTime, includingAuxiliary: true) } catch
      {
        return soon
      }
      epoch = held
    }
    let view = node.cluster.view
    let current = CertificateRecords(view.control, after: ledger)
    (ledger, teams) = (current, view.control.rights.teamNames)
    clients = clients.filter { current.plan.issuers[$0.key] != nil }
    return (advanceAccounts(current) + advanceOrders(current, view)).min()
  }

  private func team(of key: ObjectKey) -> String? { teams.contains(key.namespace) ? key.namespace : nil }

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
      wakeups.continuation.yield()
    }
  }

  private func client(of issuer: CertificatePlan.Issuer, _ ledger: CertificateRecords) throws -> AuthorityClient {
    let request = ledger.request(of: issuer)
    if let known = clients[issuer.key], known.request == request { return known.client }
    guard let account = issuer.spec.acme else { throw ACMEProblem("it is not of type acme") }
    let key = try IssuedSecrets(control: ledger.control, seal: node.cluster.secrets).accountKey(of: issuer)
    let client = try AuthorityClient(account, of: issuer.key, key: key, on: node)
    clients[issuer.key] = (request, client)
    return client
  }

  private func advanceAccounts(_ ledger: CertificateRecords) -> [Int64] {
    for record in ledger.control.auxiliary.mesh[CertificateRecords.accounts].keys {
      let key = ObjectKey(record.namespace == "@" ? .clusterIssuer : .issuer, of: record)
      guard ledger.plan.issuers[key] == nil else { continue }
      begin(key) { [node] in await node.write([record: nil], over: ledger.control) == nil }
    }
    return ledger.plan.issuers.values.compactMap { issuer in
      guard issuer.spec.obstacle == nil, let due = ledger.registration(of: issuer.key).due(for: ledger.request(of: issuer))
      else { return nil }
      guard due <= node.clock.seconds else { return due }
      let step = AccountStep(issuer: issuer, ledger: ledger, client: Result { try client(of: issuer, ledger) }, node: node)
      begin(issuer.key, step.run)
      return nil
    }
  }

  private func advanceOrders(_ ledger: CertificateRecords, _ view: ClusterView) -> [Int64] {
    let now = node.clock.seconds
    let validating = ledger.issuances.filter { !$0.value.validations.isEmpty }
    let wanted = ledger.plan.certificates.filter { $0.value.obstacle == nil }.keys
    // Orders under way come first: their challenges should not wait behind the keys of a thousand others.
    let keys = Set(wanted).union(ledger.issuances.keys).filter { steps[$0] == nil }.sorted {
      (ledger.issuances[$0]?.order == nil ? 1 : 0, $0) < (ledger.issuances[$1]?.order == nil ? 1 : 0, $1)
    }
    return keys.compactMap { key -> Int64? in
      guard slots.hasRoom(team: team(of: key), makesKey: false) else { return nil }
      let (issuance, certificate) = (ledger.issuances[key] ?? Issuance(), ledger.plan.certificates[key])
      let issuer = certificate.flatMap { ledger.plan.issuers[$0.issuer] }
      var goal = ledger.goal(of: key)
      goal?.validations = validating.filter { $0.key != key }.flatMap(\.value.validations)
      let step = issuance.next(goal, at: now)
      if case .rest(let end) = step { return end }
      if step == .makeKey || step == .present, let certificate, ledger.hindrance(to: certificate, in: view) != nil {
        return now + OrderLimits.recheck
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
