import Primitives
import Synchronization

/// The frames waiting for one link, filled from any thread and emptied on the loop.
///
/// It may exist before its link does: then it is dropped whole when the link cannot be made.
final class Outbox: Sendable {
  let id: LinkID
  let node: NodeName
  private let state = Mutex(State())
  private let wake: @Sendable (Outbox) -> Void

  private struct State {
    var queues = LaneQueues()
    var isClosed = false
    /// Whether another link has replaced this one, so that new calls must use that link.
    var isRetired = false
    /// Whether the link will check the queues anyway, so that senders need not wake it.
    var isAwake = true
    /// The numbers of outbound and inbound calls that still await a reply.
    var callsSent = 0
    var callsReceived = 0
    /// Whether a frame that may need a reply was queued since the last batch.
    var asksForAnswer = false
    /// The link's channel, for senders that write directly instead of waking the event loop.
    var channel: LinkChannel?

    /// Whether the frame belongs to the only call in flight. With several calls, the loop batches their writes.
    func isAlone(_ frame: Frame) -> Bool {
      switch frame.kind {
      case .request: callsSent == 1 && callsReceived == 0
      case .reply: callsSent == 0 && callsReceived == 0 && !isRetired
      default: false
      }
    }
  }

  /// The messages of one batch.
  struct Taken {
    /// Whether a frame that may need a reply was queued since the previous batch.
    var asksForAnswer: Bool
    var bulkBytes: Int
  }

  init(id: LinkID, node: NodeName, wake: @escaping @Sendable (Outbox) -> Void) {
    self.id = id
    self.node = node
    self.wake = wake
  }

  /// Queues a frame. If the link is asleep, the sender writes the frame of a lone call itself, and otherwise wakes the loop.
  func send(_ frame: Frame) -> SendResult {
    let (result, shouldWake, channel) = state.withLock { state -> (SendResult, Bool, LinkChannel?) in
      let isNewCall = [.request, .route, .watch].contains(frame.kind)
      guard !state.isClosed, !(state.isRetired && isNewCall) else { return (.closed, false, nil) }
      let result = state.queues.append(frame)
      guard result == .queued else { return (result, false, nil) }
      if frame.mayBeAnswered { state.asksForAnswer = true }
      if frame.kind == .request { state.callsSent += 1 }
      if frame.kind == .reply { state.callsReceived = max(0, state.callsReceived - 1) }
      defer { state.isAwake = true }
      return (result, !state.isAwake, state.isAlone(frame) ? state.channel : nil)
    }
    guard shouldWake else { return result }
    let isWritten = channel?.flushNow(self) == true
    if !isWritten { wake(self) }
    return result
  }

  /// Appends the next bytes to a batch, with about `bulkRoom` of bulk at most. If the batch stays empty, the link is woken by the
  /// next send, or when the peer reads more.
  @discardableResult
  func take(into batch: inout [UInt8], bulkRoom: Int = .max) -> Taken {
    state.withLock { state in
      let bulk = state.queues.take(into: &batch, limit: LinkLimits.writeBatchBytes, bulkRoom: bulkRoom)
      if batch.isEmpty { state.isAwake = false }
      defer { state.asksForAnswer = false }
      return Taken(asksForAnswer: state.asksForAnswer, bulkBytes: bulk)
    }
  }

  /// Lets senders write to the channel, as long as the link is established.
  func attach(_ channel: LinkChannel?) { state.withLock { $0.channel = channel } }

  func received(_ kind: FrameKind) {
    guard kind == .request || kind == .reply else { return }
    state.withLock { state in
      if kind == .request { state.callsReceived += 1 } else { state.callsSent = max(0, state.callsSent - 1) }
    }
  }

  var isIdle: Bool { state.withLock { $0.queues.isEmpty && $0.callsSent == 0 && $0.callsReceived == 0 } }
  var queuedBytes: Int { state.withLock { $0.queues.bytes } }
  var callsInFlight: Int { state.withLock { $0.callsSent + $0.callsReceived } }

  /// Stops accepting new calls, and queues a notice of that to the peer after all waiting frames.
  func retire() {
    state.withLock { $0.isRetired = true }
    let notice = LinkNotice(code: LinkNotice.replaced, text: "another link has taken over")
    _ = send(Frame(kind: .goodbye, lane: .bulk, body: notice.body))
  }

  func close() {
    state.withLock { state in
      state.isClosed = true
      state.channel = nil
      state.queues = LaneQueues()
    }
  }
}
