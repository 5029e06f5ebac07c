import Consensus
import Inspection
import MeshObjects
import Primitives
import SnapshotModel

/// Reports the consequences of a change's new Service selectors to its author.
struct SelectorChanges {
  private let control: ControlState
  private let decision: ConfigurationDecision
  private let workloadsIn: (String) -> [WorkloadRecord]
  private var workloads: [String: [WorkloadRecord]] = [:]
  /// Limits the forecasts per change, since each reads a whole namespace while other changes wait. Only bulk imports exceed it.
  private var forecastsLeft: Int = 50

  init(_ decision: ConfigurationDecision, on control: ControlState, workloads: @escaping (String) -> [WorkloadRecord]) {
    self.decision = decision
    self.control = control
    workloadsIn = workloads
  }

  /// Returns the forecast for a Service, or nil once this change has used up its forecasts.
  mutating func forecast(of service: ObjectKey) -> SelectorForecast? {
    guard forecastsLeft > 0 else { return nil }
    forecastsLeft -= 1
    let own = workloads[service.namespace] ?? workloadsIn(service.namespace)
    workloads[service.namespace] = own
    return SelectorForecast(of: service, in: control, after: decision, workloads: own)
  }

  /// Warns of routes to a subset without endpoints: a Service with a Canary selects only one version.
  mutating func findings(ofRoutes put: ObjectPut, _ records: [ReleaseRecord]) -> [Finding] {
    guard SubsetRoutes.mayNameSubsets(put.bytes) else { return [] }
    let owner = ObjectKey(kind: .virtualService, namespace: put.key.namespace, name: put.key.name)
    return records.filter { SubsetRoutes.mayName($0.service, in: put.bytes) }.flatMap { record in
      (forecast(of: record.service)?.unselectedSubsets(of: owner, in: record.release) ?? []).map {
        Finding(
          severity: .warning, code: Finding.Code.selector, object: owner.description,
          reason: "the subset \($0) has no endpoints, since \(record.service) does not select its workloads",
          hint: "see: mesh-node rollout status \(record.service.name) -n \(record.service.namespace)")
      }
    }
  }

  /// Says what a new selector leads to. Nothing is refused, since a pipeline may write the Service before workloads start.
  ///
  /// - Parameter release: nil for a Service without a Canary.
  mutating func findings(of service: ObjectKey, selecting selector: Release.Selector, _ release: Release?) -> [Finding] {
    func finding(_ severity: Finding.Severity, _ reason: String, hint: String? = nil) -> Finding {
      Finding(severity: severity, code: Finding.Code.selector, object: service.description, reason: reason, hint: hint)
    }
    guard var release else {
      let old = ReleaseRecord.selector(of: service, in: control)
      // Skip a Service without a selector, since it may have manually written endpoints.
      guard old != selector, !selector.isEmpty else { return [] }
      let harm = forecast(of: service)?.harm(from: old, to: selector, named: "the new selector")
      return harm.map { [finding(.warning, $0.description)] } ?? []
    }
    let place = "\(service.name) -n \(service.namespace)"
    switch release.effect(of: selector) {
    case .nothing, .resets: return []
    case .returns:
      guard release.phase.isUnderWay else { return [] }
      let harm = forecast(of: service)?.harm(ofAborting: release).map { ", and \($0)" }
      return [
        finding(harm == nil ? .info : .warning, "this selector ends the release of \(release.names.candidate)\(harm ?? "")")
      ]
    case .isHeldBack:
      let labels = release.primary.map { "\($0.key): \($0.value)" }.sorted().joined(separator: ", ")
      return [
        finding(
          .warning,
          "this selector includes versions that are not promoted; it begins no release, and {\(labels)} keeps the requests",
          hint: "leave the Service out of these files, or delete the Canary to select all versions")
      ]
    case .begins:
      let isWayBack = release.phase == .succeeded && selector == release.baseline
      let failure =
        release.phase == .failed && selector == release.candidate ? ", which was rolled back: \(release.message)" : nil
      let abortHarm = release.phase.isUnderWay ? forecast(of: service)?.harm(ofAborting: release) : nil
      let abortWarning = abortHarm.map {
        finding(.warning, "this selector ends the release of \(release.names.candidate), and \($0)")
      }
      // Only this copy of the release begins, to learn the names of its two versions.
      release.begin(selector, at: 0)
      let hint =
        isWayBack ? "to go back at once, use mesh-node rollout undo \(place) instead" : "see: mesh-node rollout status \(place)"
      return [
        finding(
          failure == nil ? .info : .warning,
          "this selector begins a release from \(release.names.baseline) to \(release.names.candidate)\(failure ?? "")",
          hint: hint)
      ]
        + [abortWarning].compactMap(\.self) + (forecast(of: service)?.bypasses ?? []).map { finding(.info, $0) }
    }
  }
}
