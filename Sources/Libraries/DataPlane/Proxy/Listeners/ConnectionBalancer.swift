import Synchronization

/// Spreads one listener's connections over the workers.
///
/// The kernel chooses a worker by a hash of the addresses (`SO_REUSEPORT`). That spreads thousands of short connections evenly,
/// but not a few long ones, such as the HTTP/2 connections between nodes: if there are two, both may land on one worker. So a
/// worker that has more than its share hands a new connection to the worker that has the fewest (Envoy,
/// `ConnectionBalanceConfig.ExactBalance`).
final class ConnectionBalancer: Sendable {
  private final class Count: Sendable { let open = Atomic<Int>(0) }
  private let counts: [Count]

  init(workers: Int) { counts = (0..<workers).map { _ in Count() } }

  func began(on worker: Int) { counts[worker].open.wrappingAdd(1, ordering: .relaxed) }
  func ended(on worker: Int) { counts[worker].open.wrappingSubtract(1, ordering: .relaxed) }

  /// Picks the worker for a connection that `own` accepted. It stays there unless the load differs by over an eighth.
  func choose(for own: Int) -> Int {
    guard counts.count > 1 else { return own }
    let mine = counts[own].open.load(ordering: .relaxed)
    guard mine > 0 else { return own }
    var chosen = own
    var fewest = mine
    for index in counts.indices {
      let open = counts[index].open.load(ordering: .relaxed)
      if open < fewest {
        chosen = index
        fewest = open
      }
    }
    return mine - fewest > mine / 8 ? chosen : own
  }
}
