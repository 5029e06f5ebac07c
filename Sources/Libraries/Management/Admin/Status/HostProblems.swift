import Cluster
import Inspection
import Membership
import MeshActors
import MeshObjects
import Primitives
import Problems

/// Problems of the mesh's hosts themselves, for `top` and the dashboard of any node.
enum HostProblems {
  /// Long enough for a reload or restart to finish.
  private static let stopGracePeriod: Duration = .seconds(5)
  /// The same tolerance as between linked nodes. It exceeds the time that a response may take.
  private static let clockToleranceSeconds: UInt64 = 5

  static func all(
    _ traffic: MeshTraffic, _ view: ClusterView, of local: ClusterLocal, at now: Instant
  ) -> [MeshHealth.Facts.HostProblem] {
    let ofConsensus = ConsensusProblems(view, of: local).all.filter { $0.problem.severity > .info }
    let maintained = view.nodesInMaintenance.map {
      MeshHealth.Facts.HostProblem(Problem.maintenance(of: $0), at: [$0.string])
    }
    let unreached = ReachabilityProblems(of: local).all(in: view).map {
      MeshHealth.Facts.HostProblem($0.problem, at: [$0.node.string])
    }
    return maintained + stopped(view, at: now) + ofConsensus + clocks(traffic.clockLeads) + unreached
      + reported(traffic.problems)
  }

  /// Merges a problem that several nodes report into one.
  static func reported(_ byNode: [NodeName: [Problem]]) -> [MeshHealth.Facts.HostProblem] {
    let all = byNode.sorted { $0.key < $1.key }
    var nodes: [Problem: [String]] = [:]
    for (node, problems) in all { for problem in Set(problems) { nodes[problem, default: []].append(node.string) } }
    return all.flatMap(\.value).removingRepeats().map { problem in
      let names = nodes[problem] ?? []
      var told = problem
      if !problem.code.isOfCertificate || problem.severity == .notReady {
        told.text = "On node\(names.count == 1 ? "" : "s") \(MeshHealth.list(names)), \(problem.text)"
      }
      var reported = MeshHealth.Facts.HostProblem(told, at: names)
      reported.isReportedByNode = true
      return reported
    }
  }

  private static func stopped(_ view: ClusterView, at now: Instant) -> [MeshHealth.Facts.HostProblem] {
    ExpectedNode.all(in: view).filter { view.refusal(of: $0.name) == nil && !view.isInMaintenance($0.name) }.filter { node in
      node.member.map { $0.state == .left && now - $0.since >= stopGracePeriod } ?? true
    }.map { node in
      let state = node.member == nil ? "has not been heard of" : "is stopped"
      return MeshHealth.Facts.HostProblem(
        Problem(
          .nodeDown, "Node \(node.name) \(state); start it, or if it is gone for good: mesh-node node forget \(node.name)"),
        at: [node.name.string],
        age: node.member.map { UInt64((now - $0.since).inMilliseconds) })
    }
  }

  /// Reports the nodes whose clocks are far from the cluster's median.
  ///
  /// - Parameter leads: seconds by which each node's clock is ahead of this one's.
  static func clocks(_ leads: [NodeName: Int64]) -> [MeshHealth.Facts.HostProblem] {
    let sorted = leads.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
    guard !sorted.isEmpty else { return [] }
    // Of two middle values, use the one closer to this node's clock.
    let middle =
      sorted[((sorted.count - 1) / 2)...(sorted.count / 2)].min { $0.value.magnitude < $1.value.magnitude }?.value ?? 0
    return sorted.filter { ($0.value - middle).magnitude > clockToleranceSeconds }.map { node, lead in
      MeshHealth.Facts.HostProblem(
        Problem(
          .clockSkew,
          "The clock of node \(node) is \((lead - middle).magnitude) s \(lead > middle ? "ahead of" : "behind") the others; "
            + "let all hosts follow one time server"), at: [node.string])
    }
  }
}

extension Problem {
  package static func maintenance(of node: NodeName) -> Problem {
    Problem(.maintenance, "Node \(node) is in maintenance", scope: .local)
  }
}
