/// The processor time that the simulation charges for each thing a node does.
public struct CostTable: Sendable {
  public enum Item: String, CaseIterable, Sendable {
    /// Of an entry, with P-256.
    case sign, verify
    /// Verifying a certificate that was not seen before.
    case chain
    /// One side of a link's TLS and hello.
    case handshake
    /// Sending or receiving one frame or datagram, with the wake-up; and each further kilobyte of it.
    case frame, kilobyte
    /// A timer that wakes a thread.
    case timer
    /// Writing a page and syncing it.
    case write
    /// For each member, whenever the members or the trust bundle are walked.
    case member
    /// A process, until it listens.
    case start
    /// Compiling a small change, and handing the snapshot to the workers.
    case snapshot
    /// A node's report of its traffic; adding it to others costs as much.
    case report
    /// A second of all timers besides those of gossip.
    case rest
  }

  private var costs: [Item: Duration] = [:]

  /// Round assumptions, for tests. `simulate costs` replaces those that it can measure, and names the others.
  public init() {
    let microseconds: [Item: Int] = [
      .sign: 40, .verify: 100, .chain: 500, .handshake: 1_500, .frame: 40, .kilobyte: 5, .timer: 20, .write: 200, .member: 1,
      .start: 80_000, .snapshot: 1_500, .report: 200, .rest: 1_000,
    ]
    costs = microseconds.mapValues { .microseconds($0) }
  }

  public subscript(item: Item) -> Duration {
    get { costs[item] ?? .zero }
    set { costs[item] = newValue }
  }
}
