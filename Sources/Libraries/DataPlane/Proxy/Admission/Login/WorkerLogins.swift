import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// One worker's ciphers, caches and counts for logins. It is made with the first request that meets one.
final class WorkerLogins {
  enum Event: String {
    case admitted, redirected, refused, failed, refreshed
    case loggedIn = "logged_in"
    case loggedOut = "logged_out"
  }

  struct OpenedSession {
    let session: LoginSession
    let claims: VerifiedClaims

    init?(_ session: LoginSession) {
      guard let content = session.claims else { return nil }
      self.session = session
      claims = VerifiedClaims(content)
    }
  }

  private let shared: SharedLoginState
  private var copy: (version: Int, facts: SharedLoginState.Facts)
  /// The `ServingState.policyNumber` that the caches hold for.
  private var policyNumber: UInt64 = 0
  private var cookies: [String: LoginCookies] = [:]
  /// API clients by policy and API key hash. Hashing prevents lookup timing from leaking the keys.
  private var clients: [String: [[UInt8]: String]] = [:]
  private var sessions: [[UInt8]: OpenedSession] = [:]
  private var sessionBytes: Int = 0
  var passwords = PasswordCache()
  private var counts: [String: [Event: UInt64]] = [:]

  init(_ shared: SharedLoginState) {
    self.shared = shared
    copy = (shared.version, shared.facts)
  }

  var facts: SharedLoginState.Facts {
    let version: Int = shared.version
    if version != copy.version { copy = (version, shared.facts) }
    return copy.facts
  }

  /// Call this before using the caches for a request served with `state`.
  func adopt(_ state: ServingState) {
    guard state.policyNumber != policyNumber else { return }
    policyNumber = state.policyNumber
    cookies = [:]
    clients = [:]
    sessions = [:]
    sessionBytes = 0
  }

  /// Nil while the node lacks the key.
  func cookies(of login: Login, _ oidc: OpenIDLogin) -> LoginCookies? {
    let name: String = login.keyName
    guard let key = facts.keys[name] else { return nil }
    if let known = cookies[name], known.key == key { return known }
    cookies[name] = LoginCookies(policy: login.policy, oidc, key: key)
    return cookies[name]
  }

  /// Decrypts the session; nil if the cookie is missing, tampered with, for another login, expired or revoked.
  func session(in sent: RequestCookies, of login: Login, _ sealer: LoginCookies, host: String, at now: UInt64) -> OpenedSession?
  {
    guard let value = sealer.sessionValue(in: sent) else { return nil }
    // Decrypted sessions are cached. The cache key covers the cookie's key and host, so a hit proves what decrypting would.
    let cacheKey: [UInt8] = SHA256.hash(sealer.key + Array("\(host) ".utf8) + value)
    var found: OpenedSession? = sessions[cacheKey]
    if found == nil, let bytes = sealer.open(value, as: .session, host: host) {
      if sessionBytes > LoginLimits.openedBytesMax {
        sessions = [:]
        sessionBytes = 0
      }
      found = LoginSession(bytes: bytes).flatMap { OpenedSession($0) }
      sessions[cacheKey] = found
      sessionBytes += bytes.count
    }
    guard let found, now < found.session.ends, facts.revoked[login.policy]?.contains(found.session.id) != true else {
      return nil
    }
    return found
  }

  func client(with key: [UInt8], of login: Login) -> String? {
    if clients[login.policy] == nil {
      clients[login.policy] = Dictionary((login.apiKeys?.keys ?? [:]).map { (SHA256.hash($0.value), $0.key) }) { first, _ in
        first
      }
    }
    return clients[login.policy]?[SHA256.hash(key)]
  }

  func count(_ event: Event, of login: Login) {
    let hasOwnSeries: Bool = counts.count < LoginLimits.countedPoliciesMax || counts[login.policy] != nil
    counts[hasOwnSeries ? login.policy : "other", default: [:]][event, default: 0] += 1
  }

  var metrics: [MetricFamily] {
    let series: [MetricSeries] = counts.flatMap { policy, events in
      events.map { MetricSeries(labelValues: [policy, $0.key.rawValue], value: .number(Double($0.value))) }
    }
    return [MetricFamily(\.meshLoginEventsTotal, series: series)]
  }
}

/// Caches the passwords verified within the last minute, by a keyed hash.
public struct PasswordCache: Sendable {
  private let key: [UInt8] = secureRandom(count: SHA256.byteCount)
  private var checked: [[UInt8]: Instant] = [:]

  public init() {}

  private func name(_ password: [UInt8], _ hash: String) -> [UInt8] { SHA256.hash(key + Array("\(hash):".utf8) + password) }

  public func contains(_ password: [UInt8], for hash: String, at now: Instant) -> Bool {
    checked[name(password, hash)].map { now - $0 < LoginLimits.passwordMemory } ?? false
  }

  public mutating func insert(_ password: [UInt8], for hash: String, at now: Instant) {
    if checked.count >= LoginLimits.rememberedPasswordsMax { checked = [:] }
    checked[name(password, hash)] = now
  }
}
