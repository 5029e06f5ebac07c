import Membership
import Networking
import Primitives

/// Keeps a workload in service during a restart of the agent that answers its check at another port, such as Patroni.
struct AgentGracePeriod {
  /// How long the agent may be down. HAProxy waits 9 s in Patroni's example, and a primary keeps its lock for 30 s.
  private static let length: Duration = .seconds(10)

  private var end: ContinuousClock.Instant?

  /// Whether to ignore a failed check for now, because the agent is down or hung but the application still accepts.
  mutating func excuses(
    _ verdict: HealthVerdict, askedAt asked: ContinuousClock.Instant, port agentPort: UInt16?,
    of workload: WorkloadRegistration,
    isHealthy: Bool, on loop: EventLoop
  ) async -> Bool {
    func accepts(_ port: UInt16) async -> Bool {
      guard let address = SocketAddress(endpoint: workload.address, port: port) else { return false }
      return await ListenerProbe.probe(address, workload.healthCheck, on: loop) == .healthy
    }
    guard verdict != .healthy, isHealthy, let agentPort, let port = workload.port?.port, port != agentPort else {
      end = nil
      return false
    }
    if end == nil {
      let hangs = ContinuousClock.now - asked >= workload.healthCheck.timeout
      let isAgentDown: Bool = hangs ? true : await !accepts(agentPort)
      if isAgentDown { end = asked + Self.length }
    }
    guard let end, ContinuousClock.now < end else { return false }
    return await accepts(port)
  }
}
