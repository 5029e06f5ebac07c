import Glibc
import Primitives

/// Tracks the services whose container is being replaced, from its stop signal until its successor has had time to start.
public struct Replacements: Sendable {
  private struct Predecessor {
    let service: String
    let name: String
    let addresses: [String]
    /// When the container exited; nil while it is still stopping.
    var ended: Instant?
    /// False for a container that has ended by itself, as in a crash loop.
    var wasStopped: Bool = false
  }

  /// The timeout if a replacement container exists, which equals the time that requests wait for an endpoint.
  private static let withSuccessor: Duration = .seconds(30)
  /// The timeout without a replacement container: `docker restart` looks like a plain stop until the start follows.
  private static let withoutSuccessor: Duration = .seconds(3)

  /// How long to wait for a stop signal event, which the engine may report after the container has exited.
  private static let withoutSignal: Duration = .milliseconds(500)

  /// The containers being replaced, by process ID.
  private var predecessors: [pid_t: Predecessor] = [:]

  public init() {}

  /// Records that a container has exited or, if `hasEnded` is false, that it has got its stop signal.
  public mutating func note(_ container: EngineContainer, of service: String, hasEnded: Bool, at now: Instant) {
    guard let process = container.process else { return }
    var predecessor =
      predecessors[process] ?? Predecessor(service: service, name: container.name, addresses: container.extras.addresses)
    if hasEnded, predecessor.ended == nil { predecessor.ended = now }
    if !hasEnded { predecessor.wasStopped = true }
    predecessors[process] = predecessor
  }

  /// Cancels the replacement of a container that ignored its stop signal.
  public mutating func cancel(_ process: pid_t) { if predecessors[process]?.ended == nil { predecessors[process] = nil } }

  /// Forgets the replacements that have timed out.
  ///
  /// - Parameter successors: the services that have a container which runs and does not stop, or is about to start.
  public mutating func expire(at now: Instant, successors: Set<String>) {
    predecessors = predecessors.filter { _, predecessor in
      let afterStop = successors.contains(predecessor.service) ? Self.withSuccessor : Self.withoutSuccessor
      let limit = predecessor.wasStopped ? afterStop : Self.withoutSignal
      return predecessor.ended.map { now - $0 < limit } ?? true
    }
  }

  public func has(_ process: pid_t) -> Bool { predecessors[process] != nil }

  /// The addresses of the service's containers that are being replaced; nil if there are none.
  ///
  /// - Parameter used: the addresses of the running containers, by name. An address that another container has taken over is left out.
  public func formerAddresses(of service: String, used: [String: [String]]) -> [String]? {
    let own = predecessors.values.filter { $0.service == service }
    guard !own.isEmpty else { return nil }
    let free = own.flatMap { predecessor in
      predecessor.addresses.filter { address in !used.contains { $0.key != predecessor.name && $0.value.contains(address) } }
    }
    return Set(free).sorted()
  }
}
