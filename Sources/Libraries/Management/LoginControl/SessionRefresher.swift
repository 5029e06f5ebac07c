import Cluster
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Uses each refresh token once, however many requests bring it: providers end a login whose token is used again.
actor SessionRefresher {
  typealias Outcome = Result<LoginSession, LoginFailure>

  private let providers: ProviderClient
  private let clock: WallClock
  /// By the hash of the policy and the session that is refreshed.
  private var refreshes: [[UInt8]: Task<Outcome, Never>] = [:]
  private var results = RefreshResults()

  init(providers: ProviderClient, clock: WallClock) {
    self.providers = providers
    self.clock = clock
  }

  /// Refreshes a session, or shares the result of a running or recent refresh of the same session.
  func refresh(_ old: LoginSession, of login: Login, _ oidc: OpenIDLogin) async -> Outcome {
    forgetOldResults()
    var session: LoginSession = old
    for _ in 0..<LoginServiceLimits.refreshChainMax {
      let name: [UInt8] = SHA256.hash(Array(login.policy.utf8) + [0] + session.bytes)
      let earlierRefresh: Task<Outcome, Never>? = refreshes[name]
      let task: Task<Outcome, Never> = earlierRefresh ?? Task { [session] in await self.call(session, name, login, oidc) }
      refreshes[name] = task
      let outcome: Outcome = await task.value
      // The session in a cached refresh result may itself have expired. It is then refreshed in turn.
      guard earlierRefresh != nil, case .success(let next) = outcome, next.expires <= clock.seconds else { return outcome }
      guard next.ends > clock.seconds else { break }
      session = next
    }
    return .failure(.refused("the login has ended"))
  }

  private func call(_ session: LoginSession, _ name: [UInt8], _ login: Login, _ oidc: OpenIDLogin) async -> Outcome {
    let grant: [(String, String)] = [("grant_type", "refresh_token"), ("refresh_token", session.refreshToken)]
    let outcome: Outcome
    do throws(LoginFailure) {
      let subject: String? = session.claims?["sub"]?.string
      outcome = .success(try await providers.trade(grant, for: login, oidc, continuing: session, .subject(subject)).session)
    } catch {
      // A refusal is final and stays cached. After any other error, the next request tries again.
      guard case .refused = error else {
        refreshes[name] = nil
        return .failure(error)
      }
      outcome = .failure(error)
    }
    let bytes: Int = 512 + ((try? outcome.get())?.bytes.count ?? 0)
    results.add(name, bytes: bytes, in: login.namespace, at: EventLoop.monotonicNow())
    return outcome
  }

  func forgetOldResults() {
    for name in results.removeOld(at: EventLoop.monotonicNow()) { refreshes[name] = nil }
  }
}

/// Tracks the cache keys of completed refreshes. Evicting a result early may end a session, so one namespace's large tokens must
/// not evict the results of another.
struct RefreshResults {
  private struct Share {
    /// Oldest first.
    var results: ArraySlice<(name: [UInt8], bytes: Int, at: Instant)> = []
    var bytes: Int = 0
  }

  private var shares: [String: Share] = [:]
  private var bytes: Int = 0

  mutating func add(_ name: [UInt8], bytes count: Int, in namespace: String, at now: Instant) {
    shares[namespace, default: Share()].results.append((name, count, now))
    shares[namespace]?.bytes += count
    bytes += count
  }

  /// Evicts the results that are too old or over the limit, and returns their names.
  mutating func removeOld(at now: Instant) -> [[UInt8]] {
    var names: [[UInt8]] = []
    for namespace in Array(shares.keys) {
      while let oldest = shares[namespace]?.results.first, now - oldest.at > LoginServiceLimits.refreshMemory {
        removeOldest(in: namespace, noting: &names)
      }
    }
    while bytes > LoginServiceLimits.refreshBytesMax, let largest = shares.max(by: { $0.value.bytes < $1.value.bytes })?.key {
      removeOldest(in: largest, noting: &names)
    }
    return names
  }

  private mutating func removeOldest(in namespace: String, noting names: inout [[UInt8]]) {
    guard let oldest = shares[namespace]?.results.popFirst() else { return }
    names.append(oldest.name)
    bytes -= oldest.bytes
    shares[namespace]?.bytes -= oldest.bytes
    if shares[namespace]?.results.isEmpty == true { shares[namespace] = nil }
  }
}
