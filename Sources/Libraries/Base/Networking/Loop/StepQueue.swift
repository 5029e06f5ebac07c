/// Does long work in steps, and asks `EventLoop.mayStep` before each.
public protocol StepHandler: AnyObject {
  /// Goes on with the step that was put off. The work may have ended meanwhile.
  func resumeStep()
}

/// The handlers that wait for a step. Lanes take turns, so that a burst in one lane does not hold up the others.
struct StepQueue {
  private var lanes: [Int: ArraySlice<any StepHandler>] = [:]
  private var order: ArraySlice<Int> = []
  private var waiting: Set<ObjectIdentifier> = []
  private(set) var isEmpty: Bool = true

  /// A handler that waits already keeps its place.
  mutating func add(_ handler: any StepHandler, to lane: Int) {
    guard waiting.insert(ObjectIdentifier(handler)).inserted else { return }
    if lanes[lane] == nil { order.append(lane) }
    lanes[lane, default: []].append(handler)
    isEmpty = false
  }

  mutating func take() -> (any StepHandler)? {
    guard let lane = order.popFirst(), let handler = lanes[lane]?.popFirst() else { return nil }
    waiting.remove(ObjectIdentifier(handler))
    if lanes[lane]?.isEmpty == true { lanes[lane] = nil } else { order.append(lane) }
    // The tables have the size of the largest burst, so free them.
    if order.isEmpty { self = StepQueue() }
    return handler
  }
}
