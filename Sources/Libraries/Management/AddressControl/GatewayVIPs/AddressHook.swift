import MeshActors
import Networking
import Primitives

/// Runs the `addressHook` program for one VIP, one call at a time. Only the latest desired state counts: a claim that ends while
/// it is queued is skipped.
actor AddressHook {
  enum Verb: String { case acquire, release }
  typealias Settled = @Sendable (_ claim: UInt64, _ failure: String?) async -> Void

  private let program: String
  private let address: IPAddress
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// Called with the outcome of each attempt.
  private let settled: Settled
  private var calls: Task<Void, Never>?
  private var pending: Int = 0

  init(program: String, address: IPAddress, loop: EventLoop, settled: @escaping Settled) {
    self.program = program
    self.address = address
    self.loop = loop
    self.settled = settled
  }

  var isIdle: Bool { pending == 0 }

  func call(_ verb: Verb, claim: UInt64) {
    let earlier = calls
    earlier?.cancel()
    pending += 1
    calls = Task {
      await earlier?.value
      await run(verb, claim)
      pending -= 1
    }
  }

  /// Stops retrying. A hook call that is already running continues.
  func cancel() { calls?.cancel() }

  private func run(_ verb: Verb, _ claim: UInt64) async {
    var check = HealthCheck()
    check.timeout = AddressLimits.hookTime
    var backoff = AddressLimits.hookBackoff
    var attempts = 0
    while !Task.isCancelled {
      let verdict = await CommandProbe.probe([program, verb.rawValue, "\(address)", "\(claim)"], check, on: loop)
      guard case .unhealthy(let reason) = verdict else { return await settled(claim, nil) }
      await settled(claim, "the hook's \(verb.rawValue) failed: \(reason)")
      attempts += 1
      if verb == .release, attempts == AddressLimits.releaseAttempts { return }
      try? await Task.sleep(for: backoff.next())
    }
  }
}
