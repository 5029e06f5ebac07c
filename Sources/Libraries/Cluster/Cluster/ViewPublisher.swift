import Consensus
import Networking
import Primitives

/// Decides when a new `ClusterView` is published. Each view wakes all subscribers, so changes are collected first. Confined to the
/// control loop.
final class ViewPublisher: TurnHandler {
  private let loop: EventLoop
  private let publication: ClusterPublication
  private let makeView: () -> ClusterView?
  private let batches: Throttle
  private var pending: ClusterChange = []
  private var isDueInThisTurn: Bool = false
  /// The number of housekeeping rounds since the last change.
  private var quietLooks: Int = 0
  private(set) var registryVersion: UInt64 = 0

  init(loop: EventLoop, publication: ClusterPublication, makeView: @escaping () -> ClusterView?) {
    self.loop = loop
    self.publication = publication
    self.makeView = makeView
    batches = Throttle(on: loop)
  }

  /// The view that was published last.
  var latest: ClusterView { publication.view }

  // MARK: Publishing

  /// Publishes one view for all changes in this event loop iteration.
  func publish(_ change: ClusterChange) {
    noteActivity()
    pending.formUnion(change)
    guard !isDueInThisTurn else { return }
    isDueInThisTurn = true
    loop.atEndOfTurn(self)
  }

  /// Publishes the change with the next batch: after `delay`, and no sooner than `gap` after the last batch.
  func publish(_ change: ClusterChange, gap: Duration, after delay: Duration) {
    pending.formUnion(change)
    batches.run(gap: gap, after: delay) { [weak self] in self?.publish([]) }
  }

  func turnEnded() {
    isDueInThisTurn = false
    publishPending()
  }

  /// Publishes pending changes immediately, because a caller is about to be notified of them.
  func publishPending() {
    guard !pending.isEmpty else { return }
    publishNow(exchange(&pending, with: []))
  }

  func publishNow(_ change: ClusterChange) {
    if let view = makeView() { publication.publish(view, change) }
  }

  /// Updates the health figures of the latest view without waking subscribers.
  func update(_ health: ClusterHealth, fault: StorageFault?) { publication.update(health, fault: fault) }

  // MARK: The contents of the view

  func registryChanged() { registryVersion &+= 1 }

  // MARK: Quiet times

  func noteActivity() { quietLooks = 0 }

  /// Counts a housekeeping round. Returns true for the first round after a change, and for every few rounds from then on.
  func countQuietLook() -> Bool {
    quietLooks += 1
    return quietLooks % (ClusterLimits.quietLooksMax + 1) == 1
  }
}
