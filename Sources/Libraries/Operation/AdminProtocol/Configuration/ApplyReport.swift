import MeshObjects
import Primitives

/// The answer to apply and delete.
public struct ApplyReport: Codable, Sendable, Hashable {
  /// The revision that holds the change; the current one when nothing changed.
  public var revision: UInt64
  public var changes: [ObjectChange]
  public var findings: [FindingInfo]
  /// With `wait`: nodes that serve the revision, and those that did not within the time.
  public var serving: [String]
  public var lagging: [String]
  public var elapsedMilliseconds: Double
  /// Set with `wait`: the ports that lagging nodes failed to open, and the members that were not waited for.
  public var unopened: [UnopenedPortInfo]?
  public var unreached: [UnreachedNode]?
  /// Set with `wait`: the lagging nodes that serve the revision, but could not store it.
  public var unstored: [UnstoredChange]?
  /// The recorded calls that the change would newly deny; nil if it touches no policy.
  public var recordedCalls: PolicyCheckAnswer?

  public init(
    revision: UInt64, changes: [ObjectChange], findings: [FindingInfo], serving: [String], lagging: [String],
    elapsedMilliseconds: Double, unopened: [UnopenedPortInfo]? = nil, unreached: [UnreachedNode]? = nil,
    recordedCalls: PolicyCheckAnswer? = nil
  ) {
    self.revision = revision
    self.changes = changes
    self.findings = findings
    self.serving = serving
    self.lagging = lagging
    self.elapsedMilliseconds = elapsedMilliseconds
    self.unopened = unopened
    self.unreached = unreached
    self.recordedCalls = recordedCalls
  }

  /// For people: the nodes that do not serve the change, each with the reason.
  public var shortfalls: [String] {
    let explained = Set((unopened ?? []).map(\.node) + (unstored ?? []).map(\.node))
    let late = lagging.filter { !explained.contains($0) }
    let lateLines: [String] = late.isEmpty ? [] : ["not yet served by \(late.joined(separator: ", "))"]
    let unopenedLines: [String] = (unopened ?? []).map {
      let owner = $0.gateways.isEmpty ? "a Sidecar" : "Gateway \($0.gateways.joined(separator: ", "))"
      return "\($0.node) cannot open \($0.address) for \(owner): \($0.reason)"
    }
    let unreachedLines: [String] = (unreached ?? []).map {
      $0.state == "left" ? "\($0.node) has stopped" : "not reached: \($0.node) (\($0.state))"
    }
    return lateLines + (unstored ?? []).map(\.sentence) + unopenedLines + unreachedLines
  }
}

/// A node that serves a change, but could not write it to its disk.
public struct UnstoredChange: Codable, Sendable, Hashable {
  public var node: String
  public var reason: String

  /// Nil if there are none.
  public static func list(_ reasons: [NodeName: String]) -> [UnstoredChange]? {
    reasons.isEmpty ? nil : reasons.sorted { $0.key < $1.key }.map { UnstoredChange(node: $0.key.string, reason: $0.value) }
  }

  public var sentence: String { "\(node) serves the change but could not store it, so a restart may undo it there: \(reason)" }
}

/// A node that a change did not reach.
public struct UnreachedNode: Codable, Sendable, Hashable {
  public var node: String
  /// `dead`: unreachable, and possibly still serving an older revision; `left`: stopped.
  public var state: String

  public init(node: String, state: String) {
    self.node = node
    self.state = state
  }
}

/// A port of a changed Gateway or Sidecar that a node could not open.
public struct UnopenedPortInfo: Codable, Sendable, Hashable {
  public var node: String
  public var address: String
  public var gateways: [String]
  public var reason: String

  public init(node: String, address: String, gateways: [String], reason: String) {
    self.node = node
    self.address = address
    self.gateways = gateways
    self.reason = reason
  }
}
