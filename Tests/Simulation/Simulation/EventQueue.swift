import Primitives

/// Events in the order of virtual time; events of one instant keep the order in which they were added.
public struct EventQueue<Event> {
  /// Events stay in their places, as they take long to move.
  private var heap = Heap<Entry>()
  private var events: [Event?] = []
  private var freePlaces: [Int] = []
  private var added: UInt64 = 0

  public init() {}

  public var isEmpty: Bool { heap.unordered.isEmpty }
  public var nextInstant: Instant? { heap.first?.at }
  public var count: Int { heap.unordered.count }

  public mutating func add(_ event: Event, at instant: Instant) {
    let place = freePlaces.popLast() ?? events.count
    if place == events.count { events.append(event) } else { events[place] = event }
    heap.insert(Entry(at: instant, order: added, place: place))
    added += 1
  }

  public mutating func popFirst() -> (at: Instant, event: Event)? {
    guard let first = heap.first, let event = events[first.place].take() else { return nil }
    freePlaces.append(first.place)
    heap.removeFirst()
    return (first.at, event)
  }
}

private struct Entry: Comparable {
  let at: Instant
  let order: UInt64
  let place: Int

  static func < (a: Entry, b: Entry) -> Bool { a.at != b.at ? a.at < b.at : a.order < b.order }
}
