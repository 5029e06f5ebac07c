import Primitives
import Telemetry
import Traffic

/// A sample of the requests that failed or were slow, each followed through the calls that it caused.
struct FailedRequests: Sendable {
  /// The calls of one request, from a bad call down to the deepest one that `explain` blames for it.
  struct Trail: Sendable {
    let hops: [RequestTree.Hop]
    /// All known calls that the first one has caused. There are none if its application does not pass the request id on.
    let children: [RequestTree.Hop]
  }

  /// The trees that have a call to each service, by the service's id.
  private var trees: [String: [RequestTree]] = [:]

  init(_ seen: [SeenRequest] = []) {
    for (_, records) in Dictionary(grouping: seen, by: \.request.id).sorted(by: { $0.key < $1.key }) {
      let tree = RequestTree(records)
      for service in Set(tree.hops.map(\.serviceID)) { trees[service, default: []].append(tree) }
    }
  }

  /// The trails of the latest sampled requests among a finding's bad calls.
  ///
  /// - Parameter milliseconds: when the fault began, since 1970. Requests that ended earlier belong to another fault.
  func trails(of finding: CallFinding, since milliseconds: UInt64) -> [Trail] {
    let all: [Trail] = (trees[finding.service.id] ?? []).compactMap { tree in
      let first = tree.hops.indices.first {
        finding.includes(tree.hops[$0]) && tree.hops[$0].request.ended / 1000 >= milliseconds
      }
      return first.map { index in
        Trail(hops: tree.trail(from: index).map { tree.hops[$0] }, children: tree.children(of: index).map { tree.hops[$0] })
      }
    }
    // The older ones were sampled for a dependency, and would make it look like the usual cause.
    return Array(all.sorted { $0.hops[0].request.ended > $1.hops[0].request.ended }.prefix(SampledRequest.eachMax))
  }
}

extension RequestTree.Hop {
  /// The id of the called party.
  var serviceID: String { request.service.isEmpty ? "outside/\(request.host)" : request.service }

  /// The name of the called workload; empty outside the mesh.
  var replica: String { String(target.split(separator: "/").last ?? "") }
}

/// Looks up the finding to which a call of a failed request belongs.
struct FindingLookup {
  private let findings: [CallFinding]
  private let byService: [String: [Int]]

  init(_ findings: [CallFinding]) {
    self.findings = findings
    byService = Dictionary(grouping: findings.indices) { findings[$0].service.id }
  }

  /// The index of the first finding that has the call among its bad calls.
  func index(including hop: RequestTree.Hop) -> Int? { byService[hop.serviceID]?.first { findings[$0].includes(hop) } }
}

extension CallFinding {
  /// Whether the call is one of this finding's bad calls.
  func includes(_ hop: RequestTree.Hop) -> Bool {
    guard hop.serviceID == service.id else { return false }
    let isSlow: Bool = Double(hop.request.duration / 1000) > HealthRules.quickMilliseconds
    let replica: String = hop.replica
    return badRows.contains { row in
      let isAtReplica: Bool = replica.isEmpty || row.source.replica.isEmpty || row.source.replica == replica
      return isAtReplica && (symptom.isSlowness ? isSlow : row.result.status == hop.request.status)
    }
  }
}
