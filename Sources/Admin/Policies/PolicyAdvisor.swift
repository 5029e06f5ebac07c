import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Telemetry

/// Answers `policy`: suggests policies from the recorded calls, and checks policies against them.
struct PolicyAdvisor {
  let node: NodeServices

  /// - Parameter query: `namespace` of the workloads; `detail`: how finely calls are told apart; `dryRun`.
  func suggestion(_ query: QueryParameters) async throws -> SuggestionAnswer {
    let snapshot = try await node.snapshot()
    guard let detail = CallDetail(rawValue: query["detail"] ?? CallDetail.path.rawValue) else {
      throw AdminFailure(code: .invalid, message: "detail is path, method or caller, not '\(query["detail"] ?? "")'")
    }
    let (outcome, nodes) = await recordedCalls()
    let calls = outcome.calls.filter { call in query["namespace"].map { call.namespace == $0 } ?? true }
    let labels = Dictionary(snapshot.workloads.map { ("\($0.namespace)/\($0.name)", $0.labels) }) { first, _ in first }
    let suggestion = PolicySuggestion(calls.map(detail.reduced)) { call in
      guard let known = labels["\(call.namespace)/\(call.workload)"] else { return call.app.isEmpty ? nil : ["app": call.app] }
      return Self.selectingLabels.first { known[$0] != nil }.map { [$0: known[$0] ?? ""] }
    }
    let admitted = Set(suggestion.policies.flatMap(\.rules).flatMap(\.principals).map { "spiffe://\($0)" })
    let shared = await node.sharedAccounts().filter { admitted.contains($0.principal) }
    return SuggestionAnswer(
      text: suggestion.yaml(Self.remarks(suggestion, nodes, shared), isDryRun: query["dryRun"] == "true"),
      policies: suggestion.policies, nodes: nodes, sharedAccounts: shared)
  }

  /// Labels that tell a workload from others, the most usual first.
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
        node.problem.map { "\(node.name) is missing: \($0)." } ?? "\(node.name) has looked since \(node.since ?? "").")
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

  func checkPolicies(_ request: PolicyCheckRequest) async throws -> PolicyCheckAnswer {
    let changes = ChangeSet(request.sources, defaultNamespace: request.namespace)
    guard !changes.hasErrors else {
      throw AdminFailure(
        code: .invalid, message: "these objects cannot be applied", findings: changes.findings.map(FindingInfo.init))
    }
    let preview = await node.snapshots.accessPreview(with: changes.objects.map { StoredObject($0, created: .max) })
    let (outcome, nodes) = await recordedCalls()
    var answer = PolicyCheckAnswer(nodes: nodes)
    var admitted: Set<String> = []
    for call in outcome.calls where call.count > call.refused {
      let policies = preview.policies(for: call)
      if policies.isEmpty { continue }
      answer.calls &+= call.count - call.refused
      switch PolicyCheck.answer(to: call, by: policies) {
      case .allowed: admitted.insert(call.caller)
      case .refused(let reason): answer.refused.append(PolicyCheckAnswer.Line(call, reason))
      case .open(let reason): answer.open.append(PolicyCheckAnswer.Line(call, reason))
      }
    }
    answer.sharedAccounts = await node.sharedAccounts().filter { admitted.contains($0.principal) }
    return answer
  }

  func recordedCalls(within timeout: Duration = .seconds(5)) async -> (CallCollection.Outcome, [RecordingNode]) {
    let outcome = await CallCollection(cluster: node.cluster, system: node.system).collect(within: timeout)
    var nodes = outcome.missing.map { RecordingNode(name: $0.string, since: nil, problem: $1, missed: 0) }
    for (name, report) in outcome.reports {
      let off = "its cluster file sets callRecord to false"
      nodes.append(
        RecordingNode(
          name: name.string, since: report.isOff ? nil : PolicySuggestion.time(report.since), problem: report.isOff ? off : nil,
          missed: report.missed))
    }
    return (outcome, nodes.sorted { $0.name < $1.name })
  }
}

extension PolicyCheckAnswer.Line {
  init(_ call: RecordedCall, _ reason: String) {
    self.init(
      caller: call.caller, namespace: call.namespace, workload: call.workload, port: call.port, protocol: call.protocol,
      method: call.method, path: call.path, host: call.host, count: call.count - call.refused, reason: reason,
      last: call.last)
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
