import Controllers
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

  /// How long those who ask for the configuration wait after the start: several elections.
  private static let timeout: Duration = .seconds(2)
  /// For each attempt: a leader that all nodes ask at once is slow, and no quicker for being asked again.
  private static let attempts: Backoff = .init(from: timeout, upTo: .seconds(16))
  /// Between two attempts while nobody leads.
  private static let interval: Duration = .milliseconds(100)

  private let configuration: ConfigurationClient
  private var state = State.going
  private var waiters: [CheckedContinuation<Void, Never>] = []

  public init(_ configuration: ConfigurationClient) { self.configuration = configuration }

  /// Asks until somebody who leads has said what is decided, and this node has it.
  public func run() async {
    let timer = Task {
      try? await Task.sleep(for: Self.timeout)
      self.become(.late)
    }
    var attempts = Self.attempts
    await Reconciler().run {
      do { try await configuration.reachDecided(deadline: .now + attempts.next()) } catch { return .poll(Self.interval) }
      become(.done)
      return .done
    }
    timer.cancel()
    become(.late)
  }

  private func become(_ next: State) {
    guard state != .done else { return }
    state = next
    for waiter in waiters { waiter.resume() }
    waiters = []
  }

  /// True once what this node shows is at least what it ever showed; false when that took too long.
  public func isDone() async -> Bool {
    if state == .going { await withCheckedContinuation { waiters.append($0) } }
    return state == .done
  }
}
