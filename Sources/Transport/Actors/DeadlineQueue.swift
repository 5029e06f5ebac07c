import Primitives
import Synchronization

/// Calls back when deadlines pass: a heap and one sleeping task for all calls of a system.
final class DeadlineQueue: Sendable {
  typealias Clock = ContinuousClock

  private struct Entry: Comparable {
    var deadline: Clock.Instant
    var session: CallSession
    var call: UInt64

    static func < (a: Entry, b: Entry) -> Bool { a.deadline < b.deadline }
    static func == (a: Entry, b: Entry) -> Bool { a.deadline == b.deadline }
  }

  private struct State {
    var heap = Heap<Entry>()
    var sleepingUntil: Clock.Instant?
    var sleeper: Task<Void, Never>?
    var compactAt = 1_024
  }

  private let state = Mutex(State())

  func add(_ deadline: Clock.Instant, session: CallSession, call: UInt64) {
    state.withLock { state in
      if state.heap.unordered.count >= state.compactAt { Self.compact(&state) }
      state.heap.insert(Entry(deadline: deadline, session: session, call: call))
      if let until = state.sleepingUntil, until <= deadline { return }
      sleep(until: deadline, &state)
    }
  }

  private func sleep(until deadline: Clock.Instant, _ state: inout State) {
    state.sleeper?.cancel()
    state.sleepingUntil = deadline
    state.sleeper = Task.detached { [weak self] in
      do { try await Clock().sleep(until: deadline) } catch { return }
      self?.expire()
    }
  }

  private func expire() {
    let now = Clock.now
    let due = state.withLock { state in
      var due: [Entry] = []
      while let first = state.heap.first, first.deadline <= now {
        due.append(first)
        state.heap.removeFirst()
      }
      state.sleepingUntil = nil
      state.sleeper = nil
      if let next = state.heap.first { sleep(until: next.deadline, &state) }
      return due
    }
    for entry in due { entry.session.expire(entry.call) }
  }

  func stop() {
    state.withLock { state in
      state.sleeper?.cancel()
      state.heap = Heap()
    }
  }

  /// Answered calls leave stale entries in the heap. This removes them once they are the majority.
  private static func compact(_ state: inout State) {
    let live = state.heap.unordered.filter { $0.session.isPending($0.call) }
    state.heap = Heap(live)
    state.compactAt = max(1_024, live.count * 2)
  }
}
