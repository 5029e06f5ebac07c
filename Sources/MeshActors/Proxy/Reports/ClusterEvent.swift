import Primitives

/// Something that happened in the cluster, as a node saw it: a member that came or went, a role that moved, a change of the
/// configuration.
public struct ClusterEvent: Hashable, Sendable, Codable {
  /// When the event happened, in milliseconds since 1970.
  public var time: UInt64
  public var node: String?
  public var state: String?
  public var role: String?
  public var holder: String?
  public var epoch: UInt64?
  public var reason: String?
  public var revision: UInt64?
  public var author: String?

  public static func member(_ node: String, is state: String, at time: UInt64) -> ClusterEvent {
    ClusterEvent(time: time, node: node, state: state)
  }
  public static func role(_ role: String, to holder: String?, epoch: UInt64, because reason: String, at time: UInt64)
    -> ClusterEvent
  {
    ClusterEvent(time: time, role: role, holder: holder, epoch: epoch, reason: reason)
  }
  public static func revision(_ revision: UInt64, by author: String, at time: UInt64) -> ClusterEvent {
    ClusterEvent(time: time, revision: revision, author: author)
  }

  /// Merges the events of several nodes: each event once, with its earliest time, oldest first.
  public static func merged(_ records: [[ClusterEvent]]) -> [ClusterEvent] {
    var seen: Set<String> = []
    var states: [String: String] = [:]
    return records.joined().sorted { $0.time < $1.time }.filter { event in
      if let node = event.node, let state = event.state {
        // Only a change of state counts, since other nodes report the same state a little later.
        return states.updateValue(state, forKey: node) != state
      }
      return seen.insert("\(event.role ?? "") \(event.epoch ?? event.revision ?? 0)").inserted
    }
  }
}

/// The latest cluster events seen since this node started.
struct ClusterRecord {
  private var events: [ClusterEvent] = []
  /// The number of events so far, including those that were dropped.
  private(set) var count: UInt64 = 0
  /// The most events kept, at some 200 bytes each: days of a quiet mesh, or minutes of one that changes each second.
  static let eventsMax = 300

  mutating func add(_ new: [ClusterEvent]) {
    events += new
    count += UInt64(new.count)
    if events.count > Self.eventsMax { events.removeFirst(events.count - Self.eventsMax) }
  }

  /// The events after the first `known`.
  func events(after known: UInt64) -> [ClusterEvent] { events.suffix(Int(clamping: count - min(count, known))) }
}
