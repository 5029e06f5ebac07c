import Networking
import Primitives

/// Compares where a unit listens after its restart with where it listened before.
public struct RestartComparison: Sendable {
  public enum Verdict: Equatable, Sendable {
    case restored
    /// The application does not work without these ports.
    case lacks([UInt16])
    /// Only undeclared ports are missing, which may have been open for one transfer.
    case mayLack([UInt16])
  }

  private let before: [SocketAddress]
  private let declared: [UInt16]
  private let address: IPAddress

  /// - Parameter address: where the node connects to the `declared` ports.
  public init(before: [SocketAddress], declared: [UInt16], at address: IPAddress, ephemeral: ClosedRange<UInt16>) {
    self.before = before.filter { $0.port.map { declared.contains($0) || !ephemeral.contains($0) } == true }
    self.declared = declared
    self.address = address
  }

  /// The health check probes the first port, so it is expected to pass only if that port was reachable.
  public var expectsHealth: Bool { declared.first.map(isReached) == true }

  /// The sockets of declared ports that the node cannot reach at the workload's address.
  public var unreachable: [SocketAddress] {
    before.filter { $0.port.map { declared.contains($0) && !isReached($0) } == true }.sorted { "\($0)" < "\($1)" }
  }

  public func verdict(on now: [SocketAddress]) -> Verdict {
    let earlier = Set(before.compactMap(\.port))
    let missing = earlier.subtracting(now.compactMap(\.port)).sorted()
    if missing.isEmpty { return .restored }
    return missing.count == earlier.count || missing.contains(where: declared.contains) ? .lacks(missing) : .mayLack(missing)
  }

  private func isReached(_ port: UInt16) -> Bool {
    before.contains { $0.port == port && $0.ip?.accepts(at: address) == true }
  }
}

extension IPAddress {
  /// Whether a socket that listens at this address takes connections to the other one.
  func accepts(at other: IPAddress) -> Bool {
    let coversFamily = isV6 || !other.isV6
    return self == other || (isUnspecified && coversFamily)
  }
}
