import Primitives

/// The queue of rumours to gossip. The least transmitted go first, and the newest among equals (SWIM §4.1).
struct RumorQueue: Hashable, Sendable {
  private struct Item: Hashable, Sendable {
    let rumor: Rumor
    let bytes: Int
  }

  /// `buckets[t]` holds the rumours that were transmitted `t` times, oldest first.
  private var buckets: [[Item]] = []
  /// The number of queued rumours per member, which avoids searching for superseded ones when there are none.
  private var subjects: [NodeName: Int] = [:]

  var isEmpty: Bool { subjects.isEmpty }

  /// Queues a rumour and drops those it supersedes: all about the same member, except accusations by other nodes.
  mutating func enqueue(_ rumor: Rumor) {
    remove(about: rumor.subject) { Self.supersedes(rumor, $0) }
    if buckets.isEmpty { buckets.append([]) }
    buckets[0].append(Item(rumor: rumor, bytes: rumor.encodedBytes))
    subjects[rumor.subject, default: 0] += 1
  }

  private mutating func remove(about name: NodeName, where condition: (Rumor) -> Bool) {
    guard let known = subjects[name] else { return }
    var left = known
    for index in buckets.indices {
      let before = buckets[index].count
      buckets[index].removeAll { $0.rumor.subject == name && condition($0.rumor) }
      left -= before - buckets[index].count
    }
    subjects[name] = left > 0 ? left : nil
  }

  private static func supersedes(_ new: Rumor, _ old: Rumor) -> Bool {
    guard new.subject == old.subject else { return false }
    if case .suspect(_, let newIncarnation, let newAccuser) = new, case .suspect(_, let oldIncarnation, let oldAccuser) = old {
      return newAccuser == oldAccuser || newIncarnation > oldIncarnation
    }
    return true
  }

  /// Returns rumours that together fit in `bytesMax`, and drops each after `transmissionsMax` transmissions. It stops scanning a
  /// bucket once nothing more can fit.
  mutating func take(bytesMax: Int, countMax: Int, transmissionsMax: Int) -> [Rumor] {
    var taken: [Rumor] = []
    var bytesLeft = bytesMax
    var sent: [(transmissions: Int, item: Item)] = []
    for transmissions in buckets.indices {
      var tooLarge: [Item] = []
      while bytesLeft >= Self.smallestBytes, taken.count < countMax, let item = buckets[transmissions].popLast() {
        if item.bytes <= bytesLeft {
          bytesLeft -= item.bytes
          taken.append(item.rumor)
          sent.append((transmissions + 1, item))
        } else {
          tooLarge.append(item)
        }
      }
      buckets[transmissions] += tooLarge.reversed()
    }
    // The rumours were taken newest first, so putting them back in reverse keeps each bucket oldest first.
    for (transmissions, item) in sent.reversed() {
      guard transmissions < transmissionsMax else {
        let name = item.rumor.subject
        subjects[name] = subjects[name].flatMap { $0 > 1 ? $0 - 1 : nil }
        continue
      }
      while buckets.count <= transmissions { buckets.append([]) }
      buckets[transmissions].append(item)
    }
    return taken
  }

  /// The size of the smallest rumour: a kind, a one-letter name and an incarnation.
  private static let smallestBytes = 4

  /// Forgets what is queued about a member.
  mutating func drop(about name: NodeName) { remove(about: name) { _ in true } }
}
