import Cluster
import Consensus
import MeshActors
import Primitives

/// The loop of a component. It runs one round at a time: at the start, after a change, and when the last round has asked for it.
package struct Reconciler: Sendable {
  /// When the next round is due if nothing changes.
  package enum Next: Sendable, Equatable {
    case never
    case after(Duration)
    /// Waits the full duration, ignoring changes. It needs no second task, so it costs an idle node less than `after`.
    case poll(Duration)
    /// The round has failed. The pause grows with each failure in a row.
    case retry(atLatest: Duration? = nil)
    case done
  }

  private let cluster: (any ClusterAccess)?
  private let changes: ClusterChange
  private let role: Role?
  private let wakeup: Wakeup
  private let backoff: Backoff

  /// - Parameters:
  ///   - role: rounds run only while this node holds it.
  ///   - wakeup: starts a round for a reason other than a change in the cluster.
  package init(
    _ cluster: (any ClusterAccess)? = nil, on changes: ClusterChange = [], holding role: Role? = nil,
    wakeup: Wakeup = Wakeup(), backoff: Backoff = Backoff(from: .milliseconds(200), upTo: .seconds(10))
  ) {
    self.cluster = cluster
    self.changes = role == nil ? changes : changes.union(.roles)
    self.role = role
    self.wakeup = wakeup
    self.backoff = backoff
  }

  package func wake() { wakeup.signal() }

  /// Runs until it is cancelled, or a round returns `done`.
  ///
  /// - Parameter resign: forgets what was true only while the role was held.
  package nonisolated(nonsending) func run(
    after delay: Duration? = nil, _ round: nonisolated(nonsending) () async -> Next,
    resign: nonisolated(nonsending) () async -> Void = {}
  ) async {
    if let delay { try? await Task.sleep(for: delay) }
    // Subscribe before the first round, so that no change is missed.
    let stream = changes.isEmpty ? nil : cluster?.changes(of: changes)
    let follower = stream.map { stream in Task { for await _ in stream { wakeup.signal() } } }
    defer { follower?.cancel() }
    var pauses = backoff
    var wasActive = false
    while !Task.isCancelled {
      let isActive = role.map { cluster?.holds($0) == true } ?? true
      if wasActive, !isActive { await resign() }
      wasActive = isActive
      switch isActive ? await round() : .never {
      case .never:
        pauses.reset()
        await wakeup.wait()
      case .after(let pause):
        pauses.reset()
        await wakeup.wait(atMost: pause)
      case .poll(let pause):
        pauses.reset()
        try? await Task.sleep(for: pause)
      case .done: return
      case .retry(let latest):
        let pause = pauses.next()
        await wakeup.wait(atMost: min(pause, latest ?? pause))
      }
    }
  }
}
