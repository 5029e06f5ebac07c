import SnapshotModel

/// The silence after which both ends give up a connection between nodes. The caller's node decides it, and tells the server's.
public struct Patience: Equatable, Sendable {
  /// What a connection carries. Tunnels are TCP connections, UDP flows and upgraded requests.
  public enum Cargo: Hashable, Sendable {
    case requests
    /// Tunnels that any instance of the service could serve.
    case tunnelsToService
    /// Tunnels that are meant for a subset, or for this one instance.
    case tunnelsToPart
  }

  public let present: Duration
  /// The limit that replaces `present` once the service has another instance. The server's node may see that happen while the
  /// caller's node is silent.
  public let withOtherInstance: Duration

  public init(present: Duration, withOtherInstance: Duration) {
    self.present = present
    self.withOtherInstance = withOtherInstance
  }

  /// - Parameter hasOtherEndpoint: the caller could connect to another instance now.
  public init(for cargo: Cargo, hasOtherEndpoint: Bool, pings: HTTP2KeepAlive?, keepAlive: TCPKeepAlive?) {
    let asked = keepAlive?.total ?? ReachLimits.patienceMax
    let short = min(asked, pings.map { $0.interval + $0.timeout } ?? ReachLimits.lostAfter)
    let isOnlyWay = cargo != .requests && !hasOtherEndpoint && pings == nil
    present = isOnlyWay ? min(asked, ReachLimits.lostWithoutOtherAfter) : short
    withOtherInstance = cargo == .tunnelsToService ? short : present
  }
}

extension TCPKeepAlive {
  /// How long a peer may be silent before keepalive gives up. A setting that is missing or zero has Linux's default.
  fileprivate var total: Duration {
    func written(_ value: Duration?, or usual: Duration) -> Duration {
      guard let value, value > .zero else { return usual }
      return min(max(value, .seconds(1)), ReachLimits.patienceMax)
    }
    let count = probes.flatMap { $0 > 0 ? $0 : nil } ?? 9
    return min(written(time, or: .seconds(7200)) + written(interval, or: .seconds(75)) * count, ReachLimits.patienceMax)
  }
}
