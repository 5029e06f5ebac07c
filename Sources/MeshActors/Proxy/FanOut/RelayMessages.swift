import Membership
import Primitives
import Transport

/// A query for a relay to forward to some nodes. One of the optional fields is set.
public struct RelayRequest: Sendable, Codable {
  var nodes: [NodeName]
  /// How long the relay waits for the nodes, which is less than the asker waits for the relay.
  var milliseconds: Int

  /// Asks the relay to wait until the nodes serve this revision.
  var revision: UInt64?
  /// Asks the relay to wait until the nodes route by these signed registry entries.
  var rows: [[UInt8]]?
  /// Requests the nodes' summed recent traffic, omitting the parts that the caller already has in these versions.
  var known: TrafficSum.Versions?
  /// Requests other reports, with one query for each entry of `nodes`.
  var questions: [TrafficQuestion]?

  /// - Parameter timeout: the timeout of the call that carries this request.
  public init(nodes: [NodeName], within timeout: Duration) {
    self.nodes = nodes
    milliseconds = max(0, Int(min(timeout * 3 / 4, RelayLimits.roundMax).inMilliseconds))
  }

  var time: Duration { .milliseconds(milliseconds) }
}

/// A relay's reply covers only the nodes that responded to it. The caller queries the rest directly.
public struct RelayReply: Sendable, Codable {
  var answered: [NodeName] = []
  var unopened: [NodeName: [UnopenedPort]]?
  var traffic: TrafficSum?
  /// The nodes' reports, in the order of `answered`.
  var reports: [TrafficReport]?
}

extension RelayRequest: CheckedValue {
  package var isWithinLimits: Bool {
    guard nodes.count <= TopologyLimits.relayedMax, Set(nodes).count == nodes.count else { return false }
    let hasQuestionForEach = questions == nil || questions?.count == nodes.count
    let endsInTime = (0...Int(RelayLimits.roundMax.inMilliseconds)).contains(milliseconds)
    return (rows?.count ?? 0) <= RelayLimits.entriesMax && endsInTime && hasQuestionForEach
  }
}

extension RelayReply: CheckedValue {
  package var isWithinLimits: Bool {
    let hasReportOfEach = reports == nil || reports?.count == answered.count
    guard answered.count <= TopologyLimits.relayedMax, hasReportOfEach else { return false }
    return (reports?.allSatisfy(\.isWithinLimits) ?? true) && (traffic?.isWithinLimits ?? true)
  }
}
