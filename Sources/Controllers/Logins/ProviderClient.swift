import Cluster
import HTTPClient
import HTTPCodec
import JOSE
import MeshActors
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Talks to OpenID providers. Many people can write their URLs, so addresses are judged as for key sets, and no redirect is followed.
actor ProviderClient {
  private struct Known: Sendable {
    let provider: OpenIDProvider
    let keys: JSONWebKeySet
  }

  private struct Entry {
    let settings: OpenIDLogin
    var known: Known?
    var failure: LoginFailure?
    var due: ContinuousClock.Instant = .now
    var fetch: Task<Void, Never>?
  }

  private let client: HTTPClient
  private let reach: ObjectReach
  private let allowedHosts: Set<String>
  private let clock: WallClock
  /// By policy.
  private var entries: [String: Entry] = [:]
  /// The failure of the last call to each policy's token endpoint, unless it was the user's fault.
  private var tokenFailures: [String: String] = [:]

  init(client: HTTPClient, reach: ObjectReach, allowedHosts: Set<String>, clock: WallClock) {
    (self.client, self.reach, self.allowedHosts, self.clock) = (client, reach, allowedHosts, clock)
  }

  private func rules(of login: Login) async -> HTTPClient.Rules {
    var rules: HTTPClient.Rules = HTTPClient.Rules(bodyBytesMax: JSONWebKeySet.limits.bytes)
    rules.addresses = await reach.rule(in: login.namespace, allowing: allowedHosts)
    return rules
  }

  private static func words(for error: HTTPClientError) -> String {
    "\(error)" + (error.cause == .refusedAddress ? "; add the host to keySetHosts in the cluster file" : "")
  }

  /// Fetches what is due for these logins, without waiting, and forgets all others. Returns what is wrong, by policy.
  func keep(_ logins: [Login]) -> [String: String] {
    let names: Set<String> = Set(logins.map(\.policy))
    entries = entries.filter { names.contains($0.key) }
    tokenFailures = tokenFailures.filter { names.contains($0.key) }
    for login in logins { if let oidc = login.oidc { fetchIfDue(login, oidc) } }
    return entries.compactMapValues { $0.failure?.reason }.merging(tokenFailures) { first, _ in first }
  }

  private func fetchIfDue(_ login: Login, _ oidc: OpenIDLogin) {
    let policy: String = login.policy
    if entries[policy]?.settings != oidc { (entries[policy], tokenFailures[policy]) = (Entry(settings: oidc), nil) }
    guard let entry = entries[policy], entry.fetch == nil, entry.due <= .now else { return }
    entries[policy]?.fetch = Task {
      var (known, failure): (Known?, LoginFailure?) = (entry.known, nil)
      do throws(LoginFailure) { known = try await self.discover(oidc, for: login) } catch { failure = error }
      guard entries[policy]?.settings == oidc else { return }
      let pause: Duration = failure == nil ? LoginServiceLimits.providerMemory : LoginServiceLimits.providerPause
      entries[policy] = Entry(settings: oidc, known: known, failure: failure, due: .now + pause)
    }
  }

  private func discover(_ oidc: OpenIDLogin, for login: Login) async throws(LoginFailure) -> Known {
    let rules: HTTPClient.Rules = await self.rules(of: login)
    guard let source = try? DocumentSource(issuer: oidc.issuer) else { throw .misconfigured("provider.issuer is too long") }
    let provider: OpenIDProvider = try OpenIDProvider(parsing: try await document(at: source.url, rules), for: oidc)
    guard let keys = try? JSONWebKeySet(parsing: try await document(at: provider.keys, rules), allowsSecrets: false) else {
      throw .unavailable("the provider's keys cannot be read from \(provider.keys)")
    }
    return Known(provider: provider, keys: keys)
  }

  private func document(at url: HTTPURL, _ rules: HTTPClient.Rules) async throws(LoginFailure) -> [UInt8] {
    do throws(HTTPClientError) {
      return try await client.document(at: url, rules, within: LoginServiceLimits.providerTime)
    } catch {
      throw .unavailable("the provider's configuration cannot be fetched: \(Self.words(for: error))")
    }
  }

  /// - Parameter isOutdated: waits for a new fetch.
  private func known(_ login: Login, _ oidc: OpenIDLogin, isOutdated: Bool = false) async throws(LoginFailure) -> Known {
    if isOutdated, entries[login.policy]?.failure == nil { entries[login.policy]?.due = .now }
    fetchIfDue(login, oidc)
    if isOutdated || entries[login.policy]?.known == nil { await entries[login.policy]?.fetch?.value }
    guard let known = entries[login.policy]?.known else {
      throw entries[login.policy]?.failure ?? .unavailable("the policy has just changed")
    }
    return known
  }

  func provider(of login: Login, _ oidc: OpenIDLogin) async throws(LoginFailure) -> OpenIDProvider {
    try await known(login, oidc).provider
  }

  /// Trades a code or a refresh token. Returns the session with the new tokens, and the ID token where there is one.
  func trade(
    _ grant: [(String, String)], for login: Login, _ oidc: OpenIDLogin, continuing old: LoginSession,
    _ expected: OpenIDProvider.Expectation
  ) async throws(LoginFailure) -> (session: LoginSession, idToken: String?) {
    let provider: OpenIDProvider = try await provider(of: login, oidc)
    let tokens: ProviderTokens
    do throws(LoginFailure) { tokens = try await post(grant, to: provider, oidc, for: login) } catch {
      if case .refused = error { tokenFailures[login.policy] = nil } else { tokenFailures[login.policy] = error.reason }
      throw error
    }
    tokenFailures[login.policy] = nil
    var verified: JSONWebToken?
    if let text = tokens.idToken {
      verified = try await verify(text, login, oidc, expected)
    } else if case .nonce = expected {
      throw .refused("the provider has sent no ID token")
    }
    var session: LoginSession = old
    session.take(tokens, verified, for: oidc, at: UInt64(max(0, clock.seconds)))
    return (session, tokens.idToken)
  }

  private func post(
    _ grant: [(String, String)], to provider: OpenIDProvider, _ oidc: OpenIDLogin, for login: Login
  ) async throws(LoginFailure) -> ProviderTokens {
    let rules: HTTPClient.Rules = await self.rules(of: login)
    let (body, authorization): ([UInt8], String?) = provider.tokenRequest(grant, for: oidc)
    var headers: [HTTPField] = [
      HTTPField("content-type", "application/x-www-form-urlencoded"), HTTPField("accept", "application/json"),
    ]
    if let authorization { headers.append(HTTPField("authorization", authorization)) }
    let request: HTTPClient.Request = HTTPClient.Request(provider.tokenEndpoint, method: "POST", headers: headers, body: body)
    let response: HTTPClient.Response
    do throws(HTTPClientError) {
      response = try await client.send(request, rules, within: LoginServiceLimits.providerTime)
    } catch {
      throw .unavailable("the provider's token endpoint does not answer: \(Self.words(for: error))")
    }
    return try ProviderTokens(status: response.status, body: response.body)
  }

  private func verify(
    _ text: String, _ login: Login, _ oidc: OpenIDLogin, _ expected: OpenIDProvider.Expectation
  ) async throws(LoginFailure) -> JSONWebToken {
    guard let token = try? JSONWebToken(parsing: Array(text.utf8)) else { throw .refused("the ID token cannot be read") }
    var known: Known = try await known(login, oidc)
    if (try? token.checkSignature(by: known.keys)) == nil {
      // The provider may have a new key.
      known = try await self.known(login, oidc, isOutdated: true)
      guard (try? token.checkSignature(by: known.keys)) != nil else { throw .refused("the ID token has a wrong signature") }
    }
    try known.provider.check(token, for: oidc, expected, at: UInt64(max(0, clock.seconds)))
    return token
  }
}
