import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives

/// Tracks whether this process has caught up with the log since its start. The state on its disk may lack the last changes
/// (`LastKnownState` writes now and then, and a voter's log does not say how far it is committed), so responses before that
/// could go back in time.
public actor StartupCatchUp: NodeComponent {
  private enum State {
    case going
    case done
    /// Requests no longer wait for the catch-up.
    case late
  }

  /// How long reads of the configuration wait for the catch-up after a start: enough for several elections.
  private static let timeout: Duration = .seconds(2)
  /// The timeout of each attempt grows: a leader that all nodes query at once is slow, and retries do not help.
  private static let attempts = Backoff(from: timeout, upTo: .seconds(16))
  /// The pause between attempts while there is no leader.
  private static let interval: Duration = .milliseconds(100)

  private let configuration: ConfigurationClient
  private let cluster: ClusterRuntime
  /// False for a new node, which has shown nothing that it could lack now.
  nonisolated let hasEarlierData: Bool
  private var state = State.going
  private var revisionCaughtUp: UInt64?
  private var waiters: [CheckedContinuation<Void, Never>] = []

  public init(_ configuration: ConfigurationClient, cluster: ClusterRuntime, hasEarlierData: Bool) {
    self.configuration = configuration
    self.cluster = cluster
    self.hasEarlierData = hasEarlierData
  }

  /// Drops the events of the revisions that this node has only caught up with, since it does not know when they were made.
  public func witnessed(among events: [ClusterEvent]) -> [ClusterEvent] {
    // Until the catch-up is done, any revision may be an old one, except on the founder.
    let newestUnwitnessed: UInt64 = revisionCaughtUp ?? (isFounder ? 0 : .max)
    return events.filter { event in event.revision.map { $0 > newestUnwitnessed } ?? true }
  }

  /// The first leader of a cluster has seen all of its changes.
  private var isFounder: Bool { !hasEarlierData && cluster.view.raft.leader == cluster.local.name }

  /// Retries until a leader has reported what is committed and this node has caught up with it.
  public func run() async {
    let timer = Task {
      try? await Task.sleep(for: Self.timeout)
      self.become(.late)
    }
    var attempts = Self.attempts
    await Reconciler().run {
      do { try await configuration.reachDecided(deadline: .now + attempts.next()) } catch { return .poll(Self.interval) }
      revisionCaughtUp = isFounder ? 0 : cluster.view.control.revision.number
      become(.done)
      return .done
    }
    timer.cancel()
    become(.late)
  }

  /// Changes the state and wakes the waiting requests. `done` is final, whereas `late` can still become `done`.
  private func become(_ next: State) {
    guard state != .done else { return }
    state = next
    for waiter in waiters { waiter.resume() }
    waiters = []
  }

  /// True once this node's state is at least as new as any it has served before; false on timeout.
  public func isDone() async -> Bool {
    if state == .going { await withCheckedContinuation { waiters.append($0) } }
    return state == .done
  }
}
