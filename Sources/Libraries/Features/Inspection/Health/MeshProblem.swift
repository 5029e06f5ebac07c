import Primitives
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
  /// The nodes that have the problem, or at whose address calls fail.
  public var nodes: [String] = []
  /// The problems that this one causes.
  public var consequences: [MeshProblem] = []
  /// The replicas to which it is confined, as `namespace/name@node`.
  public var workloads: [String] = []
  public var networkLink: NodeLink?
  public var isReportedByNode: Bool = false

  /// The ids of TCP dependencies that may cause this problem, but whose errors the mesh cannot see.
  public var unjudged: [String] = []
  /// The ids of the services that have made its bad calls.
  var callers: Set<String> = []
  /// Whether this warning delays promotions, because a release or trial may have caused it.
  var holdsPromotions: Bool = false
  /// Indices into the findings of the `Diagnosis`: the one that this problem reports, and its consequences.
  var finding: Int?
  var explainedFindings: Set<Int> = []
  /// The findings that it may cause, although no failed request shows that. It is listed before them.
  var precededFindings: Set<Int> = []
  /// The ids of the services of those findings, and of what these may cause in turn.
  var mayAffect: Set<String> = []
  /// The graph edges with the problem's bad calls; nil if it may affect every caller.
  var lines: [Int]?
  /// The number of calls lost to this problem in the last minute.
  var weight: UInt64 = 0
  /// The nodes of a service that has no healthy endpoint.
  var hosts: [String] = []
  /// Whether the problem is confined to one route, path or caller.
  var isOfSomeRequests: Bool = false
  /// Whether the problem is that a live node has not responded.
  var isSilence: Bool = false
  var failure: CallCause?
  var refusal: RefusedCall.Reason?
  /// The services whose problems are caused by this one.
  var dependents: Set<String> = []

  var key: String { "\(code) \(link) \(service ?? "")" }

  private func concernsNodeOrHost(of other: MeshProblem) -> Bool { !Set(nodes).isDisjoint(with: other.nodes + other.hosts) }

  /// Whether the other problem follows from this one. A wrong guess hides nothing, since consequences are shown, too.
  func explains(_ other: MeshProblem) -> Bool {
    let isOutOfReach = other.code == .noEndpoint || other.failure?.isOutOfReach == true
    let isAtSameNode = other.nodes.contains(where: Set(nodes).contains)
    if let service = other.service, dependents.contains(service), other.code == .serviceFailing || other.code == .noEndpoint {
      return true
    }
    let isAtSameService = service != nil && service == other.service
    switch code {
    // Outlier detection ejects healthy replicas for requests that fail on all of them.
    case .serviceFailing:
      return isOfSomeRequests && isAtSameService && (other.code == .endpointEjected || other.failure == .noEndpoint)
    case .endpointEjected where other.isOfSomeRequests: return false
    case .noEndpoint, .endpointEjected: return isAtSameService && (other.finding != nil || other.code == .replicaUnhealthy)
    case .replicaUnhealthy: return isAtSameService && other.failure?.isOutOfReach == true
    case .missingDestination: return other.failure == .missingDestination
    case .networkFailing:
      let isAtAnEnd = isAtSameNode || networkLink.map { other.nodes.contains($0.from) } == true
      // A network problem without findings is a node's own report that it cannot reach another.
      if explainedFindings.isEmpty, isOutOfReach, concernsNodeOrHost(of: other) { return true }
      return isAtAnEnd && (other.isSilence || [.gossipFailure, .nodeLagging].contains(other.code))
    case .nodeDown where isSilence: return false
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
    case .outOfFiles where service != nil, .shortOfMemory where service != nil:
      // Only the holder pays, so the faults of other services have other causes.
      let isOfCalls = [.serviceFailing, .serviceSlow].contains(other.code)
      return (isOfCalls && (isAtSameService || other.failure == .overload)) || (isAtSameNode && other.code == .hostSetup)
    case .outOfFiles: return isOutOfReach || other.code == .serviceFailing || (isAtSameNode && other.code == .hostSetup)
    case .shortOfMemory: return other.code == .serviceFailing
    case .proxyStalled: return isOutOfReach || [.serviceFailing, .serviceSlow].contains(other.code)
    case .nodeUnreachable:
      let isAboutTheseNodes = isOutOfReach && concernsNodeOrHost(of: other)
      return isAboutTheseNodes || other.failure == .connect
    case .tlsFiles: return other.failure?.isOfConnecting == true
    // Only the services of other sites have an `@` in their names, and only their nodes a dot.
    case .siteLink: return other.service?.contains("@") == true || other.networkLink?.to.contains(".") == true
    case .compilerFailure: return other.refusal == .denied || other.refusal == .filterFailed
    case .keySetFetch: return other.refusal == .invalidToken
    case .moduleLoad: return other.code == .filterFailure || other.refusal == .filterFailed
    case .filterFailure: return other.refusal == .filterFailed
    case .loginFailure:
      return [.filterFailed, .filterDenied].contains(other.refusal) || other.failure == .application
    case .certificateOrder: return other.code == .certificateInvalid
    case .credentialsMissing: return isAtSameNode && [.tlsFiles, .certificateInvalid].contains(other.code)
    case .gossipFailure: return other.code == .gossipFailure
    default: return false
    }
  }
}

extension CallCause {
  var isOutOfReach: Bool { isOfConnecting || [.noEndpoint, .reset, .closed, .nodeLost].contains(self) }
}

extension [MeshProblem] {
  /// One problem for each cause, with its consequences under it. Errors come first, nodes before services, and a service before its callers.
  ///
  /// - Parameter leading: the number of problems at the start that are about nodes and gateways. Within a level they come first, in order.
  func folded(leading: Int) -> [MeshProblem] {
    let causes: [Int: Int] = directCauses()
    var all: [MeshProblem] = withConsequences(by: causes)
    func rank(_ index: Int) -> (HealthLevel, UInt64, Int) {
      let isOfNodes = all[index].service == nil && !all[index].nodes.isEmpty
      let comesFirst = index < leading || isOfNodes
      return (all[index].level, comesFirst ? .max : all[index].weight, -index)
    }
    let roots = indices.filter { causes[$0] == nil }.sorted { rank($0) > rank($1) }
    let rootsByCaller = Dictionary(roots.flatMap { index in all[index].callers.map { ($0, [index]) } }, uniquingKeysWith: +)
    let suspects: [Int: [Int]] = suspectsByRoot(causes)
    all.noteWhatSuspectsMayAffect(suspects, of: roots)
    // List the roots by rank, but each one after its suspects and after the services that it calls.
    var seen: Set<Int> = []
    func afterCallees(_ index: Int) -> [MeshProblem] {
      guard seen.insert(index).inserted else { return [] }
      let problem = all[index]
      // The diagnosis has related the findings. A problem without a finding, such as a lack of endpoints, simply precedes its callers.
      let unrelated = (rootsByCaller[problem.service ?? ""] ?? []).filter {
        all[$0].level == problem.level && (problem.finding == nil || all[$0].finding == nil)
      }
      let deeper: [Int] = ((suspects[index] ?? []) + unrelated).sorted { rank($0) > rank($1) }
      return deeper.flatMap(afterCallees) + [problem]
    }
    return roots.flatMap(afterCallees)
  }

  /// The problem at the start of a chain of causes.
  private static func root(of index: Int, _ causes: [Int: Int]) -> Int { causes[index].map { root(of: $0, causes) } ?? index }

  /// Gives each problem at most one cause, both by index. A cause that the diagnosis has found wins over one that `explains`
  /// guesses.
  private func directCauses() -> [Int: Int] {
    var causes: [Int: Int] = [:]
    // Skip per-service problems without dependents: a mesh may have thousands, and they explain only what depends on them.
    let general = indices.filter {
      ![.noEndpoint, .serviceFailing, .serviceSlow].contains(self[$0].code) || !self[$0].dependents.isEmpty
    }
    let ofServices = Dictionary(grouping: indices.filter { self[$0].service != nil }) { self[$0].service }
    let causeByFinding = Dictionary(indices.flatMap { index in self[index].explainedFindings.map { ($0, index) } }) {
      first, _ in
      first
    }
    for index in indices {
      let diagnosed = self[index].finding.flatMap { causeByFinding[$0] }.map { [$0] } ?? []
      let guessed = ((ofServices[self[index].service] ?? []) + general).filter { self[$0].explains(self[index]) }
      causes[index] = (diagnosed + guessed).first { Self.root(of: $0, causes) != index }
    }
    return causes
  }

  /// Puts each consequence under the root of its chain of causes, which takes on its level, weight and callers.
  private func withConsequences(by causes: [Int: Int]) -> [MeshProblem] {
    var all = self
    for index in indices where causes[index] != nil {
      let cause = Self.root(of: index, causes)
      var consequence = self[index]
      // Peers go on calling a host in maintenance. That is expected, unlike a service that has no other host.
      if self[cause].code == .maintenance, consequence.code != .noEndpoint { consequence.level = .atRisk }
      all[cause].consequences.append(consequence)
      all[cause].level = Swift.max(all[cause].level, consequence.level)
      all[cause].weight = Swift.max(all[cause].weight, consequence.weight)
      all[cause].callers.formUnion(consequence.callers)
    }
    return all
  }

  /// For each root, the roots that may have caused it.
  private func suspectsByRoot(_ causes: [Int: Int]) -> [Int: [Int]] {
    let rootByFinding = Dictionary(
      indices.compactMap { index in self[index].finding.map { ($0, Self.root(of: index, causes)) } }
    ) { $1 }
    var suspects: [Int: [Int]] = [:]
    for index in indices {
      for later in self[index].precededFindings.compactMap({ rootByFinding[$0] }) {
        suspects[later, default: []].append(Self.root(of: index, causes))
      }
    }
    return suspects
  }

  /// The suspects of a root, and their own suspects, may affect the services of that root and of its consequences.
  private mutating func noteWhatSuspectsMayAffect(_ suspects: [Int: [Int]], of roots: [Int]) {
    for index in roots {
      var open: [Int] = suspects[index] ?? []
      let affected: [String] = ([self[index]] + self[index].consequences).compactMap(\.service)
      while let suspect = open.popLast() {
        if !self[suspect].mayAffect.isSuperset(of: affected) { open += suspects[suspect] ?? [] }
        self[suspect].mayAffect.formUnion(affected)
      }
    }
  }
}
