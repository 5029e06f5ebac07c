import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Primitives

/// Handles dashboard edits: previews a diff, then applies it only if the previewed revision is still current.
struct ChangesPanel {
  let cluster: ClusterRuntime
  let changes: ConfigurationChanges

  struct WeightsRequest: Decodable {
    /// `NAMESPACE/NAME`
    let service: String
    /// The rule, as `VirtualService default/reviews http[1]`; nil where the service has none.
    let origin: String?
    /// The traffic percentage for each version; nil leaves the rule unchanged.
    let weights: [String: Int]?
    /// The revision to apply the change to; nil only previews the diff.
    let revision: UInt64?
  }

  struct RollbackQuestion: Decodable {
    let to: UInt64
    /// The revision to apply the change to; nil only previews the diff.
    let revision: UInt64?
  }

  /// The planned or actual effect of a change.
  struct ChangeAnswer: Encodable {
    var diffs: [ShownDifference] = []
    /// The number of objects whose diffs are omitted.
    var more = 0
    /// The warnings that `analyze` would give.
    var warnings: [String] = []
    /// The services among which an HTTPRoute splits traffic; nil if the split is among versions of one service.
    var backends: [String]?
    /// The revision that the plan is based on or, once applied, the revision that contains the change.
    let revision: UInt64
    var served: [String] = []
    /// The nodes that do not serve the revision, each with the reason.
    var missing: [String] = []
    /// Milliseconds.
    var after: Double = 0
  }

  /// Previews or applies new weights for a routing rule. Without weights, it only shows the object that has the rule.
  func shift(_ request: WeightsRequest) async throws -> ChangeAnswer {
    let control = cluster.view.control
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

  /// Applies the operation if `revision` is still current. Without a revision, it is a dry run that returns the diffs.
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

  /// The object that contains a routing rule, and the rule's position in it; nil if the rule no longer exists.
  ///
  /// - Parameter origin: the object and the rule, as `VirtualService default/reviews http[1]`.
  private func written(_ origin: String, in control: ControlState) throws -> (object: MeshObject, rule: Int)? {
    guard let lastSpace = origin.lastIndex(of: " "), origin.last == "]", let bracket = origin.lastIndex(of: "["),
      bracket > lastSpace,
      let rule = Int(origin[origin.index(after: bracket)...].dropLast()),
      let record = control.objects.first(where: { ShownDifference.id(of: $0.key) == origin[..<lastSpace] })
    else { return nil }
    return (try MeshObject.decode(canonical: record.value.bytes, opening: cluster.secrets.open), rule)
  }

  /// Generates the YAML that sets the traffic weights.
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
    // Assume that a DestinationRule of this name has the subsets. The diff shows a warning if one is missing.
    return exists(.destinationRule)
      ? route : weights.newDestinationRule(name, namespace: namespace, host: name) + "---\n" + route
  }
}
