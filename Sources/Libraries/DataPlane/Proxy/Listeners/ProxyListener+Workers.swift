import Networking

extension ProxyListener {
  /// The number of sockets of a workload's port. With one per worker, 1,000 workloads on 64 cores would need more descriptors than a process or
  /// systemd's store may have. Accepting is a small part of a connection's work, and `ConnectionBalancer` spreads the rest.
  private static let workloadSockets = 2

  /// The workers that have a socket of this listener. The others are handed its connections.
  ///
  /// - Parameter inherited: the number of sockets from the previous process. The kernel spreads connections over all, so each needs a worker.
  func acceptingWorkers(of workers: Int, inherited: Int) -> [Int] {
    let count =
      switch kind {
      case .meshInbound, .gateway, .udpGateway, .capturedInbound: workers
      case .outbound, .forward, .captured, .names, .sidecar: max(Self.workloadSockets, inherited)
      }
    guard count < workers else { return Array(0..<workers) }
    let first = Int(address.port ?? 0) * count
    return (first..<first + count).map { $0 % workers }
  }
}
