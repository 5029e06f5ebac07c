import Cluster
import Consensus
import Inspection
import Membership
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Predicts what would break if a Service selected other workloads. Used by `rollout`, release analysis and `apply`.
public struct SelectorForecast: Sendable {
  public enum Harm: Equatable, Sendable, CustomStringConvertible {
    case noEndpoint(side: String)
    case strandedRoutes([String])
    case lostPort(side: String, UInt16)
    case otherProtocol(side: String, port: UInt16, old: PortProtocol, new: PortProtocol)
    case fewWorkloads(side: String, healthy: Int, needed: Int)

    public var description: String {
      switch self {
      case .noEndpoint(let side): "\(side) has no healthy endpoint"
      case .strandedRoutes(let routes):
        "it would leave routes without endpoints: \(SelectorForecast.list(routes)); take the subset out of their destinations first"
      case .lostPort(let side, let port):
        "no workload of \(side) stands behind port \(port); start it with --service-port \(port)"
      case .otherProtocol(let side, let port, let old, let new):
        "\(side) speaks \(new.rawValue) at port \(port), where callers speak \(old.rawValue); correct its --protocol"
      case .fewWorkloads(let side, let healthy, let needed):
        "\(side) has \(healthy) of \(needed) healthy workloads; start more, or run rollout start again with --min-workloads \(healthy)"
      }
    }
  }

  /// The most names in one sentence. More would hide the remedy at its end.
  private static let namedMax: Int = 5

  private let service: ObjectKey
  private let ports: [KubernetesService.Port]
  private let workloads: [WorkloadRecord]
  private let control: ControlState
  private let change: ConfigurationDecision?
  private let isExported: Bool

  /// The routes to subsets of the Service. Each access reads all routes of the mesh.
  private var routes: SubsetRoutes { SubsetRoutes(to: service, in: control, after: change) }

  /// - Parameter workloads: the workloads of the Service's namespace.
  public init(of service: ObjectKey, in control: ControlState, workloads: [WorkloadRecord]) {
    self.init(of: service, in: control, after: nil, workloads: workloads)
  }

  init(of service: ObjectKey, in control: ControlState, after change: ConfigurationDecision?, workloads: [WorkloadRecord]) {
    self.service = service
    self.control = control
    self.change = change
    self.workloads = workloads
    ports = if case .service(let written)? = control.objects[RecordKey(service)]?.spec { written.ports } else { [] }
    isExported =
      control.objects[RecordKey(ObjectKey(kind: .serviceExport, namespace: service.namespace, name: service.name))] != nil
  }

  public func harm(ofPromoting release: Release, workloadsMin: Int?) -> Harm? {
    let old = behind(release, .primary)
    let new = behind(release, .canary)
    let side = release.names.candidate
    guard !healthy(new).isEmpty else { return .noEndpoint(side: side) }
    if let harm = harm(from: old, to: behind(release.candidate), named: side) { return harm }
    let count = healthy(behind(release.candidate)).count
    let needed = workloadsMin ?? healthy(old).count
    return count < needed ? .fewWorkloads(side: side, healthy: count, needed: needed) : nil
  }

  /// Predicts what aborting a running release would break. Routes to the candidate's subset keep their endpoints.
  public func harm(ofAborting release: Release) -> Harm? {
    let isServing = release.weight > 0 && !healthy(behind(release, .canary)).isEmpty
    return isServing && healthy(behind(release, .primary)).isEmpty ? .noEndpoint(side: release.names.baseline) : nil
  }

  /// Returns the harm of undoing a promotion. Capacity is not checked: a few working workloads beat many broken ones.
  public func harm(ofUndoing release: Release) -> Harm? {
    let old = behind(release, .primary)
    let side = release.names.baseline
    if healthy(old).isEmpty { return .noEndpoint(side: side) }
    return harmAtPorts(from: healthy(behind(release, .canary)), to: healthy(old), named: side)
  }

  /// Predicts what would break if the selector took effect immediately.
  ///
  /// - Parameter kept: selects the workloads that routes to a subset can still reach, although `new` does not select them.
  public func harm(
    from old: Release.Selector, to new: Release.Selector, named side: String, keeping kept: Release.Selector = [:]
  ) -> Harm? {
    harm(from: behind(old), to: behind(new), named: side, keeping: kept.isEmpty ? [] : behind(kept))
  }

  /// The subsets in one VirtualService's routes whose workloads are running but not selected by the Service.
  func unselectedSubsets(of owner: ObjectKey, in release: Release) -> [String] {
    let selected =
      behind(release, .canary) + (release.phase == .succeeded ? behind(release.candidate) : behind(release, .primary))
    return routes.stranded(before: workloads.filter { $0.service == service.name }, after: selected)
      .filter { $0.owner == owner }.map(\.subset)
  }

  /// The calls that a release neither splits nor analyzes.
  public var bypasses: [String] {
    let all = routes.all
    let ofRoutes = "routes that name a subset bypass the release, and their requests are not analyzed: \(Self.list(all))"
    var notes: [String] = all.isEmpty ? [] : [ofRoutes]
    if isExported { notes.append(Self.otherSites) }
    return notes
  }

  static let otherSites: String =
    "the service is exported, and callers of other sites get only the old version until the promotion; their requests are not analyzed, "
    + "and their routes to a subset of the old version fail afterwards"

  private func harm(
    from old: [WorkloadRecord], to new: [WorkloadRecord], named side: String, keeping kept: [WorkloadRecord] = []
  ) -> Harm? {
    if healthy(new).isEmpty, !healthy(old).isEmpty { return .noEndpoint(side: side) }
    let losesWorkloads = !Set(old.map(\.key)).isSubset(of: (new + kept).map(\.key))
    let stranded = losesWorkloads ? routes.stranded(before: old, after: new + kept).map(\.description) : []
    return stranded.isEmpty ? harmAtPorts(from: healthy(old), to: healthy(new), named: side) : .strandedRoutes(stranded)
  }

  private func harmAtPorts(from old: [WorkloadRecord], to new: [WorkloadRecord], named side: String) -> Harm? {
    let streams = ports.filter { !$0.isUDP }
    for port in streams {
      func protocols(_ records: [WorkloadRecord]) -> [PortProtocol] {
        records.compactMap { record in
          record.portIndex(behind: port.port, named: port.name, target: port.targetPort, isOnlyPort: streams.count == 1)
            .map { record.ports[$0].protocol }
        }
      }
      // Ignore `http` and `tcp`: `http` is a workload's default, and any port can be proxied as `tcp`.
      func declared(_ all: [PortProtocol]) -> PortProtocol? { all.first { ![.http, .auto, .tcp].contains($0) } }
      let before = protocols(old)
      let after = protocols(new)
      if !before.isEmpty, after.isEmpty { return .lostPort(side: side, port.port) }
      if let was = declared(before), let will = declared(after), was.isHTTP != will.isHTTP {
        return .otherProtocol(side: side, port: port.port, old: was, new: will)
      }
    }
    return nil
  }

  private func behind(_ selector: Release.Selector) -> [WorkloadRecord] {
    let sides = ServiceRelease(primary: selector, candidate: [:])
    return workloads.filter { sides.side(of: $0, behind: service.name) != nil }
  }

  private func behind(_ release: Release, _ side: ReleaseSide) -> [WorkloadRecord] {
    let sides = ServiceRelease(primary: release.baseline, candidate: release.candidate)
    return workloads.filter { sides.side(of: $0, behind: service.name) == side }
  }

  private func healthy(_ records: [WorkloadRecord]) -> [WorkloadRecord] { records.filter { $0.health == .healthy } }

  private static func list(_ names: [String]) -> String { names.listed(atMost: namedMax) }
}

extension ClusterView {
  public func workloadRecords(in namespace: String) -> [WorkloadRecord] {
    registry.workloads(live: Set(aliveNodes)).filter { $0.entry.namespace.string == namespace }.map {
      WorkloadRecord($0, meshAddress: "", outboundPort: nil)
    }
  }
}
