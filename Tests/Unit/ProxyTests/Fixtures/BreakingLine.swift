import Glibc
import Synchronization

/// A TCP relay in front of a server, which can break one connection after a given byte.
final class BreakingLine: Sendable {
  struct Break: Sendable {
    let isTowardsServer: Bool
    /// The bytes of that direction that still pass.
    var offset: Int
    let isReset: Bool
  }

  private struct State {
    var planned: Break?
    var pieces: [(isTowardsServer: Bool, count: Int)] = []
  }

  private let state = Mutex(State())

  /// What has passed since `arm`, read by read.
  var pieces: [(isTowardsServer: Bool, count: Int)] { state.withLock { $0.pieces } }

  func arm(_ planned: Break?) { state.withLock { $0 = State(planned: planned) } }

  func listen(before port: UInt16) -> Origin {
    Origin { _, near in
      let far = Wire.connect(port: port)
      while true {
        var polls = [near, far].map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        guard poll(&polls, 2, 60_000) > 0 else { return }
        let isTowardsServer = polls[0].revents != 0
        let bytes = (isTowardsServer ? near : far).receive()
        if bytes.isEmpty { return }
        let due = self.pass(bytes.count, isTowardsServer: isTowardsServer)
        (isTowardsServer ? far : near).send(bytes.prefix(due?.offset ?? bytes.count))
        guard let due else { continue }
        if due.isReset { near.abandon() } else { near.endWriting() }
        // The server gets the time to act on what it has.
        far.endWriting()
        while !far.receive().isEmpty {}
        return
      }
    }
  }

  /// Returns the break if it falls into these bytes, or behind the last of them.
  private func pass(_ count: Int, isTowardsServer: Bool) -> Break? {
    state.withLock { state in
      state.pieces.append((isTowardsServer, count))
      guard let planned = state.planned, planned.isTowardsServer == isTowardsServer else { return nil }
      guard planned.offset > count else {
        state.planned = nil
        return planned
      }
      state.planned?.offset -= count
      return nil
    }
  }
}
