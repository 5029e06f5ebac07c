import Cluster
import Membership
import Primitives
import Telemetry
import Transport

/// Asks all nodes who has called what.
public struct CallCollection: Sendable {
  /// The recorded calls, and the nodes that could not be asked.
  public struct Outcome: Sendable {
    public var reports: [NodeName: CallReport] = [:]
    /// Members that have not answered, each with the reason.
    public var missing: [NodeName: String] = [:]

    /// Alike calls of all nodes added up.
    public var calls: [RecordedCall] { RecordedCall.merged(reports.values.flatMap(\.calls)) }
  }

  private let fanOut: ProxyFanOut

  public init(cluster: ClusterRuntime, system: SocketActorSystem) { fanOut = ProxyFanOut(cluster: cluster, system: system) }

  public func collect(within timeout: Duration) async -> Outcome {
    let outcome = await fanOut.ask(within: timeout, unless: "its version keeps no record of calls") {
      try await $0.recordedCalls()
    }
    return Outcome(reports: outcome.answers, missing: outcome.missing)
  }
}
