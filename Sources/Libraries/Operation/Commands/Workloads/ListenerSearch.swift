import AdminProtocol
import Glibc
import Networking
import Primitives

/// Finds where an application really listens when its first health checks fail.
struct ListenerSearch {
  private var next: ContinuousClock.Instant = .now
  private var pause: Duration = .seconds(1)

  /// Returns advice if the application listens somewhere other than it registered. The checks back off over time.
  mutating func advice(for process: pid_t, registeredAs request: WorkloadRequest) -> String? {
    guard ContinuousClock.now >= next else { return nil }
    next = .now + pause
    pause = min(pause * 2, .seconds(60))
    let open = ProcessSockets.listeners(below: process)
    // If the port is right and only the address differs, the node reports that itself.
    guard !open.contains(where: { $0.port == request.port }), let first = open.min(by: { ($0.port ?? 0) < ($1.port ?? 0) }),
      let port = first.port, let ip = first.ip
    else { return nil }
    let address = ip.isUnspecified || "\(ip)" == request.address ? "" : " --address \(ip)"
    let places = open.map { "\($0)" }.sorted().prefix(4).joined(separator: ", ")
    return "the application listens on \(places), not on port \(request.port); try: --port \(port)\(address)"
  }
}
