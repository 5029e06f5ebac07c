import Cluster
import Consensus
import Primitives
import Telemetry
import Transport

/// Collects the recorded calls from all nodes.
public struct CallCollection: Sendable {
  /// The recorded calls, and the nodes that could not be asked.
  public struct Outcome: Sendable {
    public var reports: [NodeName: CallReport] = [:]
    /// Members that have not answered, each with the reason.
    public var missing: [NodeName: String] = [:]

    /// The calls of all nodes, with equal ones added up.
    public var calls: [RecordedCall] { RecordedCall.merged(reports.values.flatMap(\.calls)) }
  }

  private let cluster: ClusterRuntime
  private let fanOut: ProxyFanOut

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    fanOut = ProxyFanOut(cluster: cluster, system: system)
  }

  public func collect(within timeout: Duration) async -> Outcome {
    let outcome = await fanOut.ask(within: timeout) {
      try await $0.recordedCalls()
    }
    var reports = outcome.answers
    // Policies are suggested from these calls, so only trust a worker node about calls into its own namespaces.
    for (node, grant) in cluster.view.control.rights.workers {
      reports[node]?.calls.removeAll { call in !grant.entries.contains { $0.namespace.string == call.namespace } }
    }
    return Outcome(reports: reports, missing: outcome.missing)
  }
}
