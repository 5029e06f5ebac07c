import Problems
import Telemetry

/// A problem as `top` and the dashboard show it for the whole mesh.
public struct MeshProblem: Sendable, Hashable {
  public var code: Problem.Code
  public var level: HealthLevel
  /// In milliseconds since 1970.
  public var since: UInt64
  public var text: String
  /// Nil where the sentence already says what to do.
  public var remedy: String?
  /// The view of the dashboard that shows the cause.
  public var link: String
  /// `namespace/name`
  public var service: String?
  /// Those that have it, or at whose address calls fail.
  public var nodes: [String] = []
  /// The problems that follow from it.
  public var consequences: [MeshProblem] = []

  var failure: CallOutcome.Failure?
  var refusal: RefusedCall.Reason?
  /// The services whose problems follow from it.
  var dependents: Set<String> = []

  var key: String { "\(code) \(link) \(service ?? "")" }

  /// Whether the other problem follows from this one. A wrong guess hides nothing, since consequences are shown, too.
  func explains(_ other: MeshProblem) -> Bool {
    let isOutOfReach = other.code == .noEndpoint || other.failure?.isOutOfReach == true
    let isAtSameNode = !Set(nodes).isDisjoint(with: other.nodes)
    if let service = other.service, dependents.contains(service), other.code == .serviceFailing || other.code == .noEndpoint {
      return true
    }
    switch code {
    case .notAMember: return [.noQuorum, .nodeDown, .gossipFailure, .certificateInvalid].contains(other.code) || isOutOfReach
    case .nodeRefused:
      return isAtSameNode && (isOutOfReach || [.nodeDown, .clockSkew, .gatewayClosed].contains(other.code))
    case .nodeLagging: return isAtSameNode && other.code == .nodeDown
    case .noQuorum where [.nodeDown, .diskFailure].contains(other.code): return isAtSameNode
    case .noQuorum, .nodeDown, .maintenance:
      return isAtSameNode && (isOutOfReach || other.refusal != nil || [.workloadStopped, .gatewayClosed].contains(other.code))
    case .workloadStopped: return isAtSameNode && isOutOfReach
    case .clockSkew: return isAtSameNode && [.certificateInvalid, .certificateExpiring].contains(other.code)
    case .diskFull: return isAtSameNode && [.auditLog, .logOutput].contains(other.code)
    case .outOfFiles: return isOutOfReach || other.code == .serviceFailing || isAtSameNode && other.code == .hostSetup
    case .shortOfMemory: return other.code == .serviceFailing
    case .proxyStalled: return isOutOfReach || [.serviceFailing, .serviceSlow].contains(other.code)
    case .nodeUnreachable: return isOutOfReach
    case .tlsFiles: return other.failure == .connect
    case .siteLink: return other.service?.contains("@") == true
    case .compilerFailure: return other.refusal == .denied || other.refusal == .filterFailed
    case .keySetFetch: return other.refusal == .invalidToken
    case .moduleLoad: return other.code == .filterFailure || other.refusal == .filterFailed
    case .filterFailure: return other.refusal == .filterFailed
    case .loginFailure:
      return [.filterFailed, .filterDenied].contains(other.refusal) || [.status(500), .status(503)].contains(other.failure)
    case .certificateOrder: return other.code == .certificateInvalid
    case .credentialsMissing: return isAtSameNode && [.tlsFiles, .certificateInvalid].contains(other.code)
    case .gossipFailure: return other.code == .gossipFailure
    default: return false
    }
  }
}

extension CallOutcome.Failure {
  var isOutOfReach: Bool { [.connect, .noEndpoint, .reset, .closed].contains(self) }
}

extension [MeshProblem] {
  /// One problem for each cause, with its consequences under it. Errors come first.
  func folded() -> [MeshProblem] {
    var causes: [Int: Int] = [:]
    func root(of index: Int) -> Int { causes[index].map(root) ?? index }
    // A mesh may have thousands of these, which explain only what depends on them.
    let candidates = indices.filter {
      ![.noEndpoint, .serviceFailing, .serviceSlow].contains(self[$0].code) || !self[$0].dependents.isEmpty
    }
    for index in indices {
      causes[index] = candidates.first { self[$0].explains(self[index]) && root(of: $0) != index }
    }
    var all = self
    for index in indices where causes[index] != nil {
      let cause = root(of: index)
      var consequence = self[index]
      // Peers go on calling a host in maintenance. That is expected, unlike a service that has no other host.
      if self[cause].code == .maintenance, consequence.code != .noEndpoint { consequence.level = .atRisk }
      all[cause].consequences.append(consequence)
      all[cause].level = Swift.max(all[cause].level, consequence.level)
    }
    let roots = indices.filter { causes[$0] == nil }.map { all[$0] }
    return roots.filter { $0.level == .failing } + roots.filter { $0.level != .failing }
  }
}
