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
  /// The results among them, oldest first.
  private var results: [(name: [UInt8], bytes: Int, at: ContinuousClock.Instant)] = []
  private var resultBytes: Int = 0

  init(providers: ProviderClient, clock: WallClock) { (self.providers, self.clock) = (providers, clock) }

  func refresh(_ old: LoginSession, of login: Login, _ oidc: OpenIDLogin) async -> Outcome {
    forgetOldResults()
    var session: LoginSession = old
    for _ in 0..<LoginServiceLimits.refreshChainMax {
      let name: [UInt8] = SHA256.hash(Array(login.policy.utf8) + [0] + session.bytes)
      let known: Task<Outcome, Never>? = refreshes[name]
      let task: Task<Outcome, Never> = known ?? Task { [session] in await self.call(session, name, login, oidc) }
      refreshes[name] = task
      let outcome: Outcome = await task.value
      // A remembered result may have expired in its turn.
      guard known != nil, case .success(let next) = outcome, next.expires <= clock.seconds else { return outcome }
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
      guard case .refused = error else {
        refreshes[name] = nil
        return .failure(error)
      }
      outcome = .failure(error)
    }
    let bytes: Int = 512 + ((try? outcome.get())?.bytes.count ?? 0)
    results.append((name, bytes, .now))
    resultBytes += bytes
    return outcome
  }

  func forgetOldResults() {
    var count: Int = 0
    for result in results {
      guard resultBytes > LoginServiceLimits.refreshBytesMax || result.at + LoginServiceLimits.refreshMemory < .now else {
        break
      }
      refreshes[result.name] = nil
      resultBytes -= result.bytes
      count += 1
    }
    results.removeFirst(count)
  }
}
