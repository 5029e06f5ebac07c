import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Telemetry

/// Answers `allow`: adds callers to an application's AuthorizationPolicy, or takes them out.
struct CallerAdmission {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let callerPrincipals: CallerPrincipals
  let policyAdvisor: PolicyAdvisor
  let changes: ConfigurationChanges

  /// A stored object is far smaller.
  private static let policyLimits = JSONValue.Limits(bytes: 4 << 20, depth: 64, values: 1 << 20)
  /// For this node's copy of the configuration to catch up with another writer.
  private static let conflictPause: Duration = .milliseconds(50)

  /// A read-modify-write of the policy, which is retried after a concurrent change.
  func allow(_ request: AllowRequest) async throws -> AllowAnswer {
    guard !request.callers.isEmpty else { throw AdminFailure.invalid("name at least one caller") }
    let deadline = ContinuousClock.now + .milliseconds(max(1, min(request.timeoutMilliseconds, 600_000)))
    while true {
      do { return try await attempt(request) } catch let failure as AdminFailure where failure.code == .conflict {
        guard ContinuousClock.now < deadline else { throw failure }
        try await Task.sleep(for: Self.conflictPause)
      }
    }
  }

  private func attempt(_ request: AllowRequest) async throws -> AllowAnswer {
    let snapshot = try await snapshots.servedSnapshot(on: settings.name)
    let control = cluster.view.control
    let target = try AllowTarget(request.target, in: request.namespace, snapshot, control)
    var policy = try stored(for: target, in: control)
    let callers = AllowedCallers(snapshot: snapshot, namespace: request.namespace, trustDomain: settings.trustDomain)
    let named = try await identities(request, callers, besides: policy.principals)
    let identities = Set(named.keys)
    let principals = Set(identities.map { $0.replacing("spiffe://", with: "") })
    let ports = Set(request.ports)
    if !request.remove {
      let before = policy.json
      policy.admit(principals, at: ports)
      if policy.json != before { try callers.refuseUnlisted(sharing: named) }
    } else if !policy.remove(principals, at: ports) {
      // No rule named the callers, so nothing was removed. Say which other rules admit them.
      let access = await snapshots.accessPreview(with: [])
      let others = identities.sorted().compactMap { Self.admission(of: $0, request, target, by: access) }
      throw AdminFailure(
        code: .notFound,
        message: "\(Self.title(target)) has no rule for \(principals.sorted().joined(separator: ", "))"
          + (ports.isEmpty ? "" : " with just these ports; without --port the caller leaves every rule")
          + others.map { "; \($0)" }.joined())
    }
    let change = ConfigChange(
      .apply([ConfigSource(name: "", bytes: policy.json)], isStrict: false), isDryRun: request.dryRun,
      namespace: target.namespace, author: changes.author, expectedRevision: control.revision.number)
    let access = await AccessChange.of(change, in: snapshots)
    let report = try await changes.change(change, wait: !request.dryRun, milliseconds: request.timeoutMilliseconds)
    var notes: [String] = []
    if !target.isServiceEntry {
      notes = access.map { Self.notes(on: $0, request, target, identities) } ?? []
    } else if control.objects[target.policyKey] == nil {
      notes = ["the ServiceEntry \(target.name) now refuses every caller that no ALLOW policy names"]
    }
    let shared = await snapshots.sharedAccounts().filter { named[$0.principal]?.isSuperset(of: $0.applications) == false }
    notes += Self.notes(on: policy, request, target, shared)
    return AllowAnswer(policy: try MeshObject.decode(canonical: policy.json).yaml, notes: notes, report: report)
  }

  private static func title(_ target: AllowTarget) -> String {
    "AuthorizationPolicy \(target.namespace)/\(target.policyName)"
  }

  private func stored(for target: AllowTarget, in control: ControlState) throws -> CallerPolicy {
    var policy: CallerPolicy
    let selected: String
    switch target.selection {
    case .namespace: (policy, selected) = (CallerPolicy(namespace: target.namespace, selecting: nil), "the namespace")
    case .label(let key, let value):
      (policy, selected) = (CallerPolicy(namespace: target.namespace, selecting: (key, value)), "\(key)=\(value)")
    case .serviceEntry(let name):
      (policy, selected) = (CallerPolicy(namespace: target.namespace, serviceEntry: name), "the ServiceEntry \(name)")
    }
    guard let stored = control.objects[target.policyKey] else { return policy }
    guard policy.adopt(try JSONValue(parsing: stored.bytes, limits: Self.policyLimits)) else {
      throw AdminFailure.invalid(
        "\(Self.title(target)) exists, and is no ALLOW policy that selects just \(selected): "
          + "change it with mesh-node edit, or store it under another name")
    }
    return policy
  }

  private func identities(_ request: AllowRequest, _ callers: AllowedCallers, besides admitted: Set<String>) async throws
    -> AllowedCallers.Identities
  {
    var identities: AllowedCallers.Identities = [:]
    for text in request.callers {
      let found = try await callers.identities(of: callerPrincipals.principal(of: text, in: request.namespace)) {
        let seen = await policyAdvisor.recordedCalls().0.calls.map(\.caller)
        return Set(seen + admitted.map { "spiffe://\($0)" })
      }
      identities.merge(found) { $0.isEmpty || $1.isEmpty ? [] : $0.union($1) }
    }
    return identities
  }

  // MARK: Notes

  /// Notes on effects that may surprise: a first ALLOW policy shuts out all other callers, a removed caller is still admitted,
  /// or an added one is still refused.
  private static func notes(on access: AccessChange, _ request: AllowRequest, _ target: AllowTarget, _ identities: Set<String>)
    -> [String]
  {
    let name = target.name
    func hadNoAllowPolicy(_ workload: WorkloadFacts?) -> Bool {
      access.before.policies(for: target.call(from: "", port: 0, to: workload)).allSatisfy { $0.requests.allow == nil }
    }
    var notes: [String] = []
    let formerlyOpen: [String] =
      if target.selection == .namespace {
        Set(target.workloads.filter(hadNoAllowPolicy).map(\.canonicalService)).sorted()
      } else if hadNoAllowPolicy(target.workloads.first) {
        [name]
      } else {
        []
      }
    if !formerlyOpen.isEmpty {
      notes.append(
        "this is the first ALLOW policy of \(MeshHealth.list(formerlyOpen)): it shuts out every caller that it does not name, also gateways and clients "
          + "outside the mesh" + (request.ports.isEmpty ? "" : ", and closes the other ports"))
    }
    let ports = request.ports.isEmpty ? target.ports.sorted() : request.ports
    for identity in identities.sorted() {
      if request.remove {
        notes += [admission(of: identity, request, target, by: access.after)].compactMap(\.self)
      } else if let call = ports.first.map({ target.call(from: identity, port: $0) }),
        case .refused(let reason) = PolicyCheck.answer(to: call, by: access.after.policies(for: call))
      {
        notes.append("\(identity) is refused all the same: \(reason)")
      }
    }
    return notes
  }

  /// Returns a note that another rule still admits the caller; nil if none does.
  private static func admission(of identity: String, _ request: AllowRequest, _ target: AllowTarget, by access: AccessPreview)
    -> String?
  {
    // The preview knows only the policies of workloads.
    if target.isServiceEntry { return nil }
    let calls = (request.ports.isEmpty ? target.ports.sorted() : request.ports).map { target.call(from: identity, port: $0) }
    guard let call = calls.first(where: { PolicyCheck.answer(to: $0, by: access.policies(for: $0)) == .allowed }) else {
      return nil
    }
    let rule = PolicyCheck.rule(admitting: call, among: access.policies(for: call))
    return "another rule or policy still admits \(identity) to \(target.name)"
      + (rule.map { ": change \($0) with mesh-node edit" } ?? "")
  }

  private static func notes(on policy: CallerPolicy, _ request: AllowRequest, _ target: AllowTarget, _ shared: [SharedAccount])
    -> [String]
  {
    var notes = shared.map { "\($0.reason); \(SharedAccount.hint)" }
    if target.workloads.isEmpty, case .label(let key, let value) = target.selection {
      notes.append("no workload of \(target.name) runs; the policy is for those with the label \(key)=\(value)")
    }
    for port in request.ports where !request.remove && !target.ports.isEmpty && !target.ports.contains(port) {
      let known = target.ports.sorted().map { "\($0)" }.joined(separator: ", ")
      notes.append("no service of \(target.name) leads to port \(port); its workloads listen on \(known)")
    }
    if !policy.hasRules {
      notes.append(
        "the policy admits nobody now; to remove it: mesh-node delete authorizationpolicy "
          + "\(target.policyName) -n \(target.namespace)")
    }
    return notes
  }
}

extension AllowTarget {
  fileprivate var policyKey: RecordKey {
    RecordKey(ObjectKey(kind: .authorizationPolicy, namespace: namespace, name: policyName))
  }

  fileprivate func call(from caller: String, port: UInt16, to workload: WorkloadFacts? = nil) -> RecordedCall {
    let called = workload ?? workloads.first
    let app = application ?? called?.app ?? ""
    return RecordedCall(from: caller, to: (namespace, called?.name ?? app, app), port: port, protocol: "tcp")
  }
}
