import AdminProtocol
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import SnapshotModel
import Telemetry

/// Who may call whom before a change of policies, and after it.
struct AccessChange: Sendable {
  let before: AccessPreview
  let after: AccessPreview
  let timeout: Duration

  /// A change must not wait long for its forecast: it may be the fix for a stuck compiler, or a node may be down. A dry run may
  /// wait longer, since the forecast is its purpose and trials depend on it.
  private static let timeouts: (change: Duration, dryRun: Duration) = (.seconds(1), .seconds(5))
  private static let kinds: Set<ObjectKind> = [.authorizationPolicy, .peerAuthentication, .requestAuthentication]

  /// Nil for a change that touches no policy. Has to be called before the change is submitted.
  static func of(_ change: ConfigChange, in snapshots: SnapshotPublisher) async -> AccessChange? {
    func objects(_ sources: [ConfigSource]) async -> [MeshObject] {
      guard sources.contains(where: mayHavePolicies) else { return [] }
      return (try? await ChangeSet.read(sources, in: change.namespace, until: change.deadline))?.objects ?? []
    }
    var added = [StoredObject]()
    var removed = [ObjectKey]()
    switch change.operation {
    case .apply(let sources, _): added = await objects(sources).map { StoredObject($0, created: .max) }
    case .delete(let names, let sources, _):
      removed = await objects(sources).map(\.key)
      removed += names.compactMap { name in
        ObjectKind(named: name.kind).map { ObjectKey(kind: $0, namespace: name.namespace, name: name.name) }
      }
    case .rollBack: return nil
    }
    guard (added.map(\.key) + removed).contains(where: { kinds.contains($0.kind) }) else { return nil }
    let timeout = change.isDryRun ? timeouts.dryRun : timeouts.change
    // Race the previews against the timeout: whichever yields first is the result.
    let (results, sink) = AsyncStream.makeStream(of: AccessChange?.self)
    Task { [added, removed] in
      let before = await snapshots.accessPreview(with: [])
      let after = await snapshots.accessPreview(with: added, without: removed)
      sink.yield(AccessChange(before: before, after: after, timeout: timeout))
    }
    let timer = Task { if (try? await Task.sleep(for: timeout)) != nil { sink.yield(nil) } }
    defer { timer.cancel() }
    for await result in results { return result }
    return nil
  }

  /// A cheap pre-check that avoids parsing a large, routes-only change twice.
  private static func mayHavePolicies(_ source: ConfigSource) -> Bool {
    mayContain(anyOf: ["AuthorizationPolicy", "Authentication"], in: source.bytes)
  }

  /// The recorded calls that pass now and would not afterwards.
  func forecast(with advisor: PolicyAdvisor) async -> PolicyCheckAnswer {
    let (outcome, nodes) = await advisor.recordedCalls(within: timeout)
    let calls = outcome.calls
    let earlier = advisor.earlierCalls(among: calls)
    var answer = PolicyCheckAnswer(nodes: nodes)
    var policiesByTarget: [[String]: (old: [AccessPolicies], new: [AccessPolicies], isSame: Bool)] = [:]
    for call in calls where call.count > call.refused {
      let target = [call.namespace, call.workload, call.service, "\(call.isGateway)"] + (call.gateways ?? [])
      if policiesByTarget[target] == nil {
        let old = before.policies(for: call)
        let new = after.policies(for: call)
        policiesByTarget[target] = (old, new, old == new)
      }
      guard let (old, new, isSame) = policiesByTarget[target] else { continue }
      // Another namespace's large policy must not slow down a change that leaves it alone.
      let oldDecision = isSame ? .allowed : PolicyCheck.answer(to: call, by: old)
      if case .refused = oldDecision { continue }
      let decision = isSame ? .allowed : PolicyCheck.answer(to: call, by: new)
      if answer.setsAside(call, decision, as: earlier) { continue }
      if !new.isEmpty { answer.calls &+= call.count - call.refused }
      switch decision {
      case .refused(let reason): answer.refused.append(PolicyCheckAnswer.Line(call, reason))
      case .open(let reason) where oldDecision == .allowed: answer.open.append(PolicyCheckAnswer.Line(call, reason))
      case .open, .allowed: break
      }
    }
    return answer
  }
}
