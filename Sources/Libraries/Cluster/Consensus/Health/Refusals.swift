import Primitives

/// Records that a running node is disconnected because one side rejects the other's connection.
public struct Refusal: Hashable, Sendable {
  public enum Kind: UInt8, Sendable {
    /// The node cannot authenticate, for example because of a wrong clock or address.
    case unproved = 0
    /// The peer is not the member whose name it claims, so its gossip is ignored too.
    case noMember = 1
    /// The peer is a clone: another host already runs a node with its name.
    case copy = 2
    /// The peer rejects connections from the reporting node.
    case refusing = 3
  }

  public let node: NodeName
  public let host: String
  public let kind: Kind
  /// The reason for the refusal, including the remedy.
  public let reason: String

  public init(of node: NodeName, at host: String, _ kind: Kind, reason: String) {
    self.node = node
    self.host = host
    self.kind = kind
    self.reason = reason
  }
}

/// The latest refused connection per node name and host. An entry is dropped once the node connects or stops retrying.
public struct Refusals: Sendable, Equatable {
  private struct Entry: Sendable, Equatable {
    let refusal: Refusal
    let first: Instant
    let last: Instant
  }

  private var entries: [Entry] = []

  public init() {}

  public mutating func note(_ refusal: Refusal, at now: Instant) {
    entries.removeAll { now - $0.last >= HealthLimits.refusalLife }
    if let index = entries.firstIndex(where: { $0.refusal.node == refusal.node && $0.refusal.host == refusal.host }) {
      entries[index] = Entry(refusal: refusal, first: entries[index].first, last: now)
    } else if entries.count < HealthLimits.refusalsMax {
      entries.append(Entry(refusal: refusal, first: now, last: now))
    }
  }

  /// Clears a node's refusals once it has connected, except those of a clone on another host.
  public mutating func linked(_ node: NodeName, at hosts: [String]) {
    entries.removeAll { $0.refusal.node == node && ($0.refusal.kind != .copy || hosts.contains($0.refusal.host)) }
  }

  /// Whether the node at this host was recently refused as an impostor or a clone.
  public func bars(_ node: NodeName, at host: String, now: Instant) -> Bool {
    entries.contains {
      $0.refusal.node == node && $0.refusal.host == host && [.noMember, .copy].contains($0.refusal.kind)
        && now - $0.last < HealthLimits.refusalLife
    }
  }

  /// The refusals that have gone on long enough to be reported, and have not expired.
  public func lasting(at now: Instant) -> [Refusal] {
    entries.filter { now - $0.first >= HealthLimits.refusalDelay && now - $0.last < HealthLimits.refusalLife }.map(\.refusal)
  }
}
