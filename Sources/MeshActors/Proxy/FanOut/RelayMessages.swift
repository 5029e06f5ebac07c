import Inspection
import Membership
import Primitives
import Transport

/// A question for a relay to put to some nodes. It has one of the optional parts.
public struct RelayRequest: Sendable, Codable {
  var nodes: [NodeName]
  /// How long the relay waits for them: less than the asker waits for the relay.
  var milliseconds: Int

  /// To wait until they serve it.
  var revision: UInt64?
  /// To wait until they route by these signed rows.
  var rows: [[UInt8]]?
  /// For their recent traffic, added up.
  var known: TrafficSum.Versions?
  /// For other reports, in the order of `nodes`.
  var questions: [TrafficQuestion]?

  /// - Parameter timeout: of the call that carries it.
  public init(nodes: [NodeName], within timeout: Duration) {
    self.nodes = nodes
    milliseconds = max(0, Int(min(timeout * 3 / 4, RelayLimits.roundMax).inMilliseconds))
  }

  var time: Duration { .milliseconds(milliseconds) }
}

/// A relay speaks only for the nodes that have answered it. The asker turns to the others itself.
public struct RelayReply: Sendable, Codable {
  var answered: [NodeName] = []
  var unopened: [NodeName: [UnopenedPort]]?
  var traffic: TrafficSum?
  /// In the order of `answered`.
  var reports: [TrafficReport]?
}

extension RelayRequest: CheckedValue {
  package var isWithinLimits: Bool {
    nodes.count <= TopologyLimits.relayedMax && Set(nodes).count == nodes.count && rows?.count ?? 0 <= RelayLimits.rowsMax
      && (0...Int(RelayLimits.roundMax.inMilliseconds)).contains(milliseconds) && questions?.count ?? nodes.count == nodes.count
  }
}

extension RelayReply: CheckedValue {
  package var isWithinLimits: Bool {
    answered.count <= TopologyLimits.relayedMax && reports?.count ?? answered.count == answered.count
      && reports?.allSatisfy(\.isWithinLimits) ?? true && traffic?.isWithinLimits ?? true
  }
}
