import Glibc
import Primitives

/// Knows which services are in the replacement of a container: from its stop signal until its successor has had time to start.
public struct Replacements: Sendable {
  private struct Departure {
    let service: String
    let name: String
    let addresses: [String]
    /// Nil while it stops.
    var ended: Instant?
  }

  /// As long as calls wait for an endpoint.
  private static let withSuccessor: Duration = .seconds(30)
  /// `docker restart` shows its purpose only with the start that follows the stop.
  private static let withoutSuccessor: Duration = .seconds(3)

  /// By the container's process.
  private var departures: [pid_t: Departure] = [:]

  public init() {}

  public mutating func note(_ container: EngineContainer, of service: String, hasEnded: Bool, at now: Instant) {
    guard let process = container.process else { return }
    var departure =
      departures[process] ?? Departure(service: service, name: container.name, addresses: container.extras.addresses)
    if hasEnded, departure.ended == nil { departure.ended = now }
    departures[process] = departure
  }

  /// The container has ignored its stop signal.
  public mutating func cancel(_ process: pid_t) { if departures[process]?.ended == nil { departures[process] = nil } }

  /// Forgets those whose time is over.
  ///
  /// - Parameter successors: the services that have a container which runs and does not stop, or is about to start.
  public mutating func expire(at now: Instant, successors: Set<String>) {
    departures = departures.filter { _, departure in
      let limit = successors.contains(departure.service) ? Self.withSuccessor : Self.withoutSuccessor
      return departure.ended.map { now - $0 < limit } ?? true
    }
  }

  public func has(_ process: pid_t) -> Bool { departures[process] != nil }

  /// The addresses of the service's departing containers; nil where it has none.
  ///
  /// - Parameter used: the addresses of the engine's running containers by name, since it gives a free address out again at once.
  public func formerAddresses(of service: String, used: [String: [String]]) -> [String]? {
    let own = departures.values.filter { $0.service == service }
    guard !own.isEmpty else { return nil }
    let free = own.flatMap { departure in
      departure.addresses.filter { address in !used.contains { $0.key != departure.name && $0.value.contains(address) } }
    }
    return Set(free).sorted()
  }
}
