import Primitives

/// A node that runs, and has no link because one side refuses the other.
public struct Refusal: Hashable, Sendable {
  public enum Kind: UInt8, Sendable {
    /// It cannot prove who it is, as with a wrong clock or address.
    case unproved = 0
    /// It is not the member of that name, so its gossip does not count either.
    case noMember = 1
    /// Another host has its name.
    case copy = 2
    /// It refuses the node that reports this.
    case refusing = 3
  }

  public let node: NodeName
  public let host: String
  public let kind: Kind
  /// With the remedy.
  public let reason: String

  public init(of node: NodeName, at host: String, _ kind: Kind, reason: String) {
    self.node = node
    self.host = host
    self.kind = kind
    self.reason = reason
  }
}

/// The latest refusal of each name at each host. It ends with a link, or when it is not repeated.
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

  /// The node has a link now. Only a copy at another host is still refused.
  public mutating func linked(_ node: NodeName, at hosts: [String]) {
    entries.removeAll { $0.refusal.node == node && ($0.refusal.kind != .copy || hosts.contains($0.refusal.host)) }
  }

  public func bars(_ node: NodeName, at host: String, now: Instant) -> Bool {
    entries.contains {
      $0.refusal.node == node && $0.refusal.host == host && [.noMember, .copy].contains($0.refusal.kind)
        && now - $0.last < HealthLimits.refusalLife
    }
  }

  public func lasting(at now: Instant) -> [Refusal] {
    entries.filter { now - $0.first >= HealthLimits.refusalDelay && now - $0.last < HealthLimits.refusalLife }.map(\.refusal)
  }
}
