import Networking
import Primitives
import Synchronization
import Traffic

/// Whether the node has the memory that it needs.
public enum MemoryPressure: Sendable {
  case enough
  /// The node is near its memory limit.
  case short
  /// The node has recently reset or refused calls for lack of memory.
  case exhausted
}

/// Protects an overloaded node by deciding when to reject new connections and requests.
///
/// All workers share one manager. A request's check for overload only reads the atomic `level`. The levels follow the actions of
/// Envoy's overload manager (`stop_accepting_connections`, `stop_accepting_requests`, `disable_http_keepalive`).
final class OverloadManager: Sendable {
  /// The overload level. Each level also takes the actions of the lower ones.
  enum Level: Int, Comparable {
    case normal
    /// Clients are told to reconnect, and idle connections and stalled streams are evicted.
    case strained
    /// New requests are answered 503 at once.
    case overloaded
    /// New connections are closed.
    case full
    static func < (a: Level, b: Level) -> Bool { a.rawValue < b.rawValue }
  }

  private let memoryLevel = Atomic<Int>(0)
  private let exhaustedUntil: Mutex<Instant> = Mutex(.zero)
  private let connections = Atomic<Int>(0)
  private let limits: Mutex<OverloadLimits>
  private let connectionsMax: Atomic<Int>
  let files = FileBudget()
  private let bySource = Mutex<[IPAddress: Int]>([:])

  init(_ limits: OverloadLimits) {
    self.limits = Mutex(limits)
    connectionsMax = Atomic(limits.connections)
    heldBodies = ByteBudget(limits.heldBodiesBytes)
    files.use(limits)
  }

  /// Applies the configured limits, adjusted to the current open files limit, which may have changed.
  func use(_ written: OverloadLimits) {
    let adjusted = written.following(files: OverloadLimits.filesOfThisProcess)
    limits.withLock { $0 = adjusted }
    connectionsMax.store(adjusted.connections, ordering: .relaxed)
    files.use(adjusted)
    heldBodies.resize(to: adjusted.heldBodiesBytes)
  }

  /// The level by memory; read for each request.
  var level: Level { Level(rawValue: memoryLevel.load(ordering: .relaxed)) ?? .full }

  /// Records the process's memory use and its cgroups' utilisation, and returns the resulting overload level.
  @discardableResult
  func measured(memoryBytes: Int, groupPercent: Int = 0) -> Level {
    let percent = max(groupPercent, memoryBytes / max(1, limits.withLock { $0.memoryBytes } / 100))
    let level: Level =
      switch percent {
      case ..<OverloadLimits.strainPercent: .normal
      case ..<OverloadLimits.refusePercent: .strained
      case ..<OverloadLimits.closePercent: .overloaded
      default: .full
      }
    memoryLevel.store(level.rawValue, ordering: .relaxed)
    return level
  }

  /// Records that memory is exhausted. Returns true if the shortage has just begun.
  func noteExhaustedMemory(at now: Instant) -> Bool {
    exhaustedUntil.withLock { exchange(&$0, with: now + OverloadLimits.memoryShortageShownFor) <= now }
  }

  func memoryPressure(at now: Instant) -> MemoryPressure {
    if exhaustedUntil.withLock({ now < $0 }) { return .exhausted }
    return level > .normal ? .short : .enough
  }

  // MARK: Budgets

  let encoders = ByteBudget(CompressionLimits.encoderBytes)
  let waitingDatagrams = ByteBudget(UDPLimits.waitingBytesOfNode)
  /// Request bodies that are kept for another attempt.
  let keptBodies = ByteBudget(ProxyLimits.keptBodiesBytes)
  /// Long bodies that wait for an authorizer or in a filter.
  let heldBodies: ByteBudget

  // MARK: Connections

  enum Admission: Equatable {
    case admitted
    /// The node is at its connection limit, so an idle connection must be evicted.
    case full
    /// The source address has reached its connection limit.
    case sourceFull
  }

  /// Whether a new client connection fits.
  func admission(from source: IPAddress?, descriptor: Int32) -> Admission {
    guard level < .full, files.admits(descriptor),
      connectionCount < connectionsMax.load(ordering: .relaxed)
    else { return .full }
    guard let source, !source.isLoopback else { return .admitted }
    let perSource = limits.withLock { $0.connectionsPerSource }
    return bySource.withLock { ($0[source] ?? 0) < perSource } ? .admitted : .sourceFull
  }

  /// A client connection was taken.
  func began(from source: IPAddress?) {
    connections.wrappingAdd(1, ordering: .relaxed)
    guard let source, !source.isLoopback else { return }
    bySource.withLock { $0[source, default: 0] += 1 }
  }

  /// Called when a client connection ends.
  func ended(from source: IPAddress?) {
    connections.wrappingSubtract(1, ordering: .relaxed)
    guard let source, !source.isLoopback else { return }
    bySource.withLock { table in
      guard let there = table[source] else { return }
      table[source] = there > 1 ? there - 1 : nil
    }
  }

  /// Whether the node is so close to its connection limit that idle connections should be evicted.
  var isNearlyFull: Bool {
    let limit = Double(connectionsMax.load(ordering: .relaxed))
    return Double(connectionCount) >= limit * Double(OverloadLimits.strainPercent) / 100
  }

  var connectionCount: Int { connections.load(ordering: .relaxed) }
}
