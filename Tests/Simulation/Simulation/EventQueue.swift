import Primitives

/// Events in the order of virtual time; events of one instant keep the order in which they were added.
public struct EventQueue<Event> {
  /// Events stay in their places, as they take long to move.
  private var heap: [Entry] = []
  private var events: [Event?] = []
  private var freePlaces: [Int] = []
  private var added: UInt64 = 0

  public init() {}

  public var isEmpty: Bool { heap.isEmpty }
  public var nextInstant: Instant? { heap.first?.at }
  public var count: Int { heap.count }

  public mutating func add(_ event: Event, at instant: Instant) {
    let place = freePlaces.popLast() ?? events.count
    if place == events.count { events.append(event) } else { events[place] = event }
    heap.append(Entry(at: instant, order: added, place: place))
    added += 1
    var child = heap.count - 1
    while child > 0 {
      let parent = (child - 1) / 2
      guard precedes(child, parent) else { break }
      heap.swapAt(child, parent)
      child = parent
    }
  }

  public mutating func popFirst() -> (at: Instant, event: Event)? {
    guard let first = heap.first, let last = heap.popLast(), let event = events[first.place].take() else { return nil }
    freePlaces.append(first.place)
    guard !heap.isEmpty else { return (first.at, event) }
    heap[0] = last
    var parent = 0
    while true {
      var smallest = parent
      for child in (2 * parent + 1)...(2 * parent + 2) where child < heap.count && precedes(child, smallest) {
        smallest = child
      }
      if smallest == parent { break }
      heap.swapAt(parent, smallest)
      parent = smallest
    }
    return (first.at, event)
  }

  private func precedes(_ a: Int, _ b: Int) -> Bool {
    heap[a].at != heap[b].at ? heap[a].at < heap[b].at : heap[a].order < heap[b].order
  }
}

private struct Entry {
  let at: Instant
  let order: UInt64
  let place: Int
}
