import AdminProtocol
import Cluster
import FeatureSupport
import Inspection
import Membership
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Telemetry
import Transport

/// Answers `policy`: suggests policies from the recorded calls, and checks policies against them.
struct PolicyAdvisor {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let settings: NodeSettings
  let snapshots: SnapshotPublisher

  /// Writes policies that admit just the recorded calls, except those made before their caller joined the mesh.
  ///
  /// - Parameter query: `namespace` selects the workloads, `detail` is a `CallDetail`, and `dryRun=true` marks the policies as
  ///   dry runs.
  func suggestion(_ query: QueryParameters) async throws -> SuggestionAnswer {
    let snapshot = try await snapshots.servedSnapshot(on: settings.name)
    guard let detail = CallDetail(rawValue: query["detail"] ?? CallDetail.path.rawValue) else {
      throw AdminFailure.invalid("detail is path, method or caller, not '\(query["detail"] ?? "")'")
    }
    let (outcome, nodes) = await recordedCalls()
    let all = outcome.calls
    let earlierCalls = self.earlierCalls(among: all)
    var calls = [RecordedCall]()
    var earlier = [PolicyCheckAnswer.Line]()
    for call in all where query["namespace"].map({ call.namespace == $0 }) ?? true {
      if let reason = earlierCalls.reason(for: call) {
        earlier.append(PolicyCheckAnswer.Line(call, reason))
      } else {
        calls.append(call)
      }
    }
    let labels = Dictionary(snapshot.workloads.ofThisSite.map { ("\($0.namespace)/\($0.name)", $0.labels) }) { first, _ in first
    }
    let exclusiveIdentities = Self.exclusiveIdentities(in: snapshot)
    let entries = cluster.view.registry.workloads(live: []).map(\.entry).filter { entry in
      entry.labels.contains { $0.key == OtherPorts.label }
    }
    let declared = Dictionary(entries.map { ("\($0.namespace)/\($0.name)", $0.ports.map(\.port)) }, uniquingKeysWith: +)
    // The first closure gives the selector for a called workload. The second says whether the caller is of the same
    // application.
    let suggestion = PolicySuggestion(calls.map(detail.reduced), declaredPorts: declared) { call in
      guard let workloadLabels = labels["\(call.namespace)/\(call.workload)"] else {
        return call.app.isEmpty ? nil : ["app": call.app]
      }
      return Self.selectingLabels.first { workloadLabels[$0] != nil }.map { [$0: workloadLabels[$0] ?? ""] }
    } isAmongMembers: { call in
      exclusiveIdentities["\(call.namespace)/\(call.workload)"] == call.caller
    }
    let admitted = Set(suggestion.policies.flatMap(\.rules).flatMap(\.principals).map { "spiffe://\($0)" })
    let shared = await snapshots.sharedAccounts().filter { admitted.contains($0.principal) }
    let callsWithoutIdentity = calls.filter { $0.caller.isEmpty && !$0.isGateway && $0.count > $0.refused }.map {
      PolicyCheckAnswer.Line($0, "")
    }
    let remarks = Self.remarks(suggestion, nodes, shared) + Self.remarks(leftOut: earlier, admitted: callsWithoutIdentity)
    return SuggestionAnswer(
      text: suggestion.yaml(remarks, isDryRun: query["dryRun"] == "true"),
      policies: suggestion.policies, nodes: nodes, sharedAccounts: shared, earlier: earlier)
  }

  /// By `namespace/name`, the identities of workloads that no other application has.
  private static func exclusiveIdentities(in snapshot: MeshSnapshot) -> [String: String] {
    let groups = Dictionary(grouping: snapshot.workloads.ofThisSite, by: \.principal).values
    let own = groups.filter { group in group.allSatisfy { $0.app == group[0].app } }.joined()
    return Dictionary(own.map { ("\($0.namespace)/\($0.name)", $0.principal) }) { first, _ in first }
  }

  /// The labels to try when selecting a workload, most common first.
  static let selectingLabels = ["app", "app.kubernetes.io/name", "service.istio.io/canonical-name"]

  private static func remarks(_ suggestion: PolicySuggestion, _ nodes: [RecordingNode], _ shared: [SharedAccount]) -> [String] {
    let others = shared.isEmpty ? "and no others to these workloads" : "and the same calls by others of their service accounts"
    var remarks = [
      suggestion.policies.isEmpty
        ? "No call to a workload was seen." : "These policies admit the calls that were seen, \(others)."
    ]
    remarks += shared.map { "\($0.reason); \(SharedAccount.hint)." }
    for node in nodes {
      remarks.append(
        node.problem.map { "\(node.name) is missing: \($0)." }
          ?? "\(node.name) has recorded calls since \(node.since ?? "").")
      if node.missed > 0 { remarks.append("\(node.name) had no room for \(node.missed) calls, which may be refused.") }
    }
    for (workload, calls) in suggestion.unselectable.sorted(by: { $0.key < $1.key }) {
      remarks.append("\(workload) has no label to select it by, such as app: it stays open (\(calls) calls).")
    }
    if suggestion.callsAtGateways > 0 {
      remarks.append(
        "Gateways stay open: the clients of their \(suggestion.callsAtGateways) calls have no identity of the mesh.")
    }
    return remarks
  }

  /// Returns remarks about the calls without an identity, one line per port.
  private static func remarks(leftOut: [PolicyCheckAnswer.Line], admitted: [PolicyCheckAnswer.Line]) -> [String] {
    func remarks(_ lines: [PolicyCheckAnswer.Line], _ text: (String, [PolicyCheckAnswer.Line]) -> String) -> [String] {
      Dictionary(grouping: lines) { "\($0.namespace)/\($0.workload), port \($0.port)" }.sorted { $0.key < $1.key }.map {
        port, lines in
        let count = lines.reduce(0) { $0 &+ $1.count }
        let last = UTCTime.text(milliseconds: lines.compactMap(\.last).max() ?? 0)
        return text("\(count) call\(count == 1 ? "" : "s") without identity to \(port), the last at \(last)", lines)
      }
    }
    return remarks(leftOut) { calls, lines in
      "Left out: \(calls): \(Set(lines.map(\.reason)).sorted().joined(separator: "; "))."
    }
      + remarks(admitted) { calls, lines in
        let addresses = Set(lines.flatMap { $0.sources ?? [] }).sorted()
        let from = lines.contains { $0.sources == nil } ? "" : ", from \(MeshHealth.list(addresses))"
        return "Admitted for every caller without identity: \(calls)\(from). Attach the callers to close this."
      }
  }

  func checkPolicies(_ request: PolicyCheckRequest) async throws -> PolicyCheckAnswer {
    let changes = try await ChangeSet.read(request.sources, in: request.namespace)
    guard !changes.hasErrors else {
      throw AdminFailure(
        code: .invalid, message: "these objects cannot be applied", findings: changes.findings.map(FindingInfo.init))
    }
    let preview = await snapshots.accessPreview(with: changes.objects.map { StoredObject($0, created: .max) })
    let (outcome, nodes) = await recordedCalls()
    var answer = PolicyCheckAnswer(nodes: nodes)
    var admitted: Set<String> = []
    let calls = outcome.calls
    let earlier = earlierCalls(among: calls)
    for call in calls where call.count > call.refused {
      let policies = preview.policies(for: call)
      if policies.isEmpty { continue }
      let decision = PolicyCheck.answer(to: call, by: policies)
      if answer.setsAside(call, decision, as: earlier) { continue }
      answer.calls &+= call.count - call.refused
      switch decision {
      case .allowed: admitted.insert(call.caller)
      case .refused(let reason): answer.refused.append(PolicyCheckAnswer.Line(call, reason))
      case .open(let reason): answer.open.append(PolicyCheckAnswer.Line(call, reason))
      }
    }
    answer.sharedAccounts = await snapshots.sharedAccounts().filter { admitted.contains($0.principal) }
    return answer
  }

  func earlierCalls(among calls: [RecordedCall]) -> EarlierCalls {
    let view = cluster.view
    let entries = view.registry.workloads(live: []).filter {
      !$0.entry.isGateway && $0.entry.service.string != WorkloadFacts.commandService
    }
    let hosts = Dictionary(view.members.map { ($0.name, $0.hosts.all) }) { first, _ in first }
    let domain = settings.trustDomain
    let attachments = entries.map { placed in
      EarlierCalls.Attachment(
        workload: "\(placed.entry.namespace)/\(placed.entry.name)",
        principal: "spiffe://\(domain)/ns/\(placed.entry.namespace)/sa/\(placed.entry.serviceAccount)",
        addresses: [placed.entry.address] + (hosts[placed.owner] ?? []), time: placed.entry.createdAtMilliseconds)
    }
    return EarlierCalls(among: calls, attachments)
  }

  func recordedCalls(within timeout: Duration = .seconds(5)) async -> (CallCollection.Outcome, [RecordingNode]) {
    let outcome = await CallCollection(cluster: cluster, system: system).collect(within: timeout)
    var nodes = outcome.missing.map { RecordingNode(name: $0.string, since: nil, problem: $1, missed: 0) }
    for (name, report) in outcome.reports {
      let since: String? = report.isOff ? nil : UTCTime.text(milliseconds: report.since)
      let problem: String? = report.isOff ? "its cluster file sets callRecord to false" : nil
      nodes.append(RecordingNode(name: name.string, since: since, problem: problem, missed: report.missed))
    }
    return (outcome, nodes.sorted { $0.name < $1.name })
  }
}

extension PolicyCheckAnswer {
  /// If a call that is not allowed predates its caller's joining the mesh, it predicts nothing: adds it to `earlier`, and
  /// returns true.
  mutating func setsAside(_ call: RecordedCall, _ decision: PolicyCheck.Answer, as earlierCalls: EarlierCalls) -> Bool {
    guard decision != .allowed, let reason = earlierCalls.reason(for: call) else { return false }
    earlier = (earlier ?? []) + [Line(call, reason)]
    return true
  }
}

extension PolicyCheckAnswer.Line {
  init(_ call: RecordedCall, _ reason: String) {
    self.init(
      caller: call.caller, namespace: call.namespace, workload: call.workload, port: call.port, protocol: call.protocol,
      method: call.method, path: call.path, host: call.host, count: call.count - call.refused, reason: reason,
      last: call.last, sources: call.sources?.keys.sorted())
  }
}

/// How finely policies tell calls apart.
private enum CallDetail: String {
  case path, method, caller

  func reduced(_ call: RecordedCall) -> RecordedCall {
    var call = call
    if self != .path { call.path = "" }
    if self == .caller { call.method = "" }
    return call
  }
}
