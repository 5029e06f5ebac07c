import Cluster
import Consensus
import MeshActors
import MeshObjects
import Primitives

/// Changes from the page: first shown as a difference, then made on the revision that was shown, or refused.
struct ChangesPanel {
  let node: NodeServices
  let client: AuditedClient
  private var changes: ConfigurationChanges { ConfigurationChanges(node: node, client: client) }

  struct WeightsRequest: Decodable {
    /// `NAMESPACE/NAME`
    let service: String
    /// The rule, as `VirtualService default/reviews http[1]`; nil where the service has none.
    let origin: String?
    /// Percent by version; nil: the rule as it is.
    let weights: [String: Int]?
    /// nil: only show the difference.
    let revision: UInt64?
  }

  struct RollbackQuestion: Decodable {
    let to: UInt64
    /// nil: only show the difference.
    let revision: UInt64?
  }

  /// The planned or actual effect of a change.
  struct ChangeAnswer: Encodable {
    var diffs: [ShownDifference] = []
    /// Objects whose difference is left out.
    var more = 0
    /// The warnings that `analyze` would give.
    var warnings: [String] = []
    /// Services among which an HTTPRoute shares out; nil elsewhere, where they are the versions of one.
    var backends: [String]?
    /// The one it was planned on; of a change that was made, the one that holds it.
    let revision: UInt64
    var served: [String] = []
    /// The nodes that do not serve the revision, each with the reason.
    var missing: [String] = []
    /// Milliseconds.
    var after: Double = 0
  }

  func shift(_ request: WeightsRequest) async throws -> ChangeAnswer {
    let control = node.cluster.view.control
    guard let wanted = request.weights else {
      guard let (object, rule) = try written(request.origin ?? "", in: control) else {
        return ChangeAnswer(revision: control.revision.number)
      }
      let lines = object.yaml.split(separator: "\n").map { " \($0)" }
      return ChangeAnswer(
        diffs: [ShownDifference(id: "\(object.key)", action: "unchanged", lines: lines)],
        backends: RouteWeights.backends(of: object, rule: rule), revision: control.revision.number)
    }
    let text: String
    do throws(RouteWeights.Refusal) {
      let weights = try RouteWeights(wanted)
      text = try source(of: weights, request, in: control)
    } catch { throw AdminFailure.invalid("\(error)") }
    return try await submit(.apply([ConfigSource(name: "", text: text)], isStrict: false), on: request.revision)
  }

  func goBack(_ request: RollbackQuestion) async throws -> ChangeAnswer {
    try await submit(.rollBack(to: request.to), on: request.revision)
  }

  private func submit(_ operation: ConfigChange.Operation, on revision: UInt64?) async throws -> ChangeAnswer {
    let isDryRun = revision == nil
    let report = try await changes.change(
      ConfigChange(operation, isDryRun: isDryRun, author: changes.author, expectedRevision: revision), wait: !isDryRun,
      milliseconds: Int(DashboardLimits.changeTimeout.inMilliseconds))
    guard isDryRun else {
      return ChangeAnswer(
        revision: report.revision, served: report.serving, missing: report.shortfalls, after: report.elapsedMilliseconds)
    }
    let changed = report.changes.filter { $0.knownAction != .unchanged }
    return ChangeAnswer(
      diffs: changed.prefix(DashboardLimits.differencesMax).map(ShownDifference.init),
      more: max(0, changed.count - DashboardLimits.differencesMax),
      warnings: report.findings.filter { $0.level == "warning" && !$0.isOfSkipped }.map {
        $0.message + ($0.hint.map { "; \($0)" } ?? "")
      }, revision: report.revision)
  }

  // MARK: Weights

  /// The object that holds a rule, and the rule's place in it; nil when it is not there any more.
  private func written(_ origin: String, in control: ControlState) throws -> (object: MeshObject, rule: Int)? {
    guard let end = origin.lastIndex(of: " "), origin.last == "]", let bracket = origin.lastIndex(of: "["), bracket > end,
      let rule = Int(origin[origin.index(after: bracket)...].dropLast()),
      let record = control.objects.first(where: { ShownDifference.id(of: $0.key) == origin[..<end] })
    else { return nil }
    return (try MeshObject.decode(canonical: record.value.bytes, opening: node.cluster.secrets.open), rule)
  }

  /// The YAML that gives the weights.
  private func source(
    of weights: RouteWeights, _ request: WeightsRequest, in control: ControlState
  ) throws(RouteWeights.Refusal) -> String {
    let parts = request.service.split(separator: "/", maxSplits: 1).map(String.init)
    guard parts.count == 2 else { throw RouteWeights.Refusal("'\(request.service)' is not NAMESPACE/NAME") }
    let namespace = parts[0]
    let name = parts[1]
    if let origin = request.origin {
      guard let (object, rule) = try? written(origin, in: control) else {
        throw RouteWeights.Refusal("\(origin) is not there any more: somebody has changed it")
      }
      return try weights.written(into: object, rule: rule)
    }
    func exists(_ kind: ObjectKind) -> Bool {
      control.objects[RecordKey(group: kind.group, kind: kind.rawValue, namespace: namespace, name: name)] != nil
    }
    guard !exists(.virtualService) else {
      throw RouteWeights.Refusal(
        "VirtualService \(namespace)/\(name) is there, and has no rule for this service; see: mesh-node edit virtualservice \(name)"
      )
    }
    let route = weights.newVirtualService(name, namespace: namespace, host: name)
    // A DestinationRule of this name should have the subsets; a warning stands beside the difference when it lacks one.
    return exists(.destinationRule)
      ? route : weights.newDestinationRule(name, namespace: namespace, host: name) + "---\n" + route
  }
}
