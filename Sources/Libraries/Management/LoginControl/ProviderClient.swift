import Cluster
import HTTPClient
import HTTPCodec
import JOSE
import MeshActors
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Talks to OpenID providers. Many users can set their URLs, so addresses are restricted as for JWKS, and no redirect is
/// followed.
actor ProviderClient {
  private struct ProviderMetadata: Sendable {
    let provider: OpenIDProvider
    let keys: JSONWebKeySet?
  }

  /// The outcomes observed for one policy's logins since its settings last changed.
  private struct History {
    /// The error of the last call to the token endpoint, unless it was the user's fault.
    var tokenFailure: String?
    var hasTokens: Bool = false
    var rejection: (reason: String, until: ContinuousClock.Instant)?
    var hasUserInfo: Bool = false
    var userInfoFailure: String?
  }

  private struct Entry {
    let settings: OpenIDLogin
    var metadata: ProviderMetadata?
    var failure: LoginFailure?
    var due: ContinuousClock.Instant = .now
    var fetch: Task<Void, Never>?
  }

  private let client: HTTPClient
  private let allowlist: EgressAllowlist
  private let allowedHosts: Set<String>
  private let clock: WallClock
  /// By policy.
  private var entries: [String: Entry] = [:]
  private var histories: [String: History] = [:]

  init(client: HTTPClient, allowlist: EgressAllowlist, allowedHosts: Set<String>, clock: WallClock) {
    self.client = client
    self.allowlist = allowlist
    self.allowedHosts = allowedHosts
    self.clock = clock
  }

  private func rules(of login: Login, for url: HTTPURL) async -> HTTPClient.Rules {
    var rules = HTTPClient.Rules(bodyBytesMax: JSONWebKeySet.limits.bytes)
    rules.addresses = await allowlist.rule(in: login.namespace, allowing: allowedHosts)
    if let pem = login.oidc?.authorities[url.host] { try? rules.trustOnly(pem: pem) }
    return rules
  }

  private static func words(for error: HTTPClientError) -> String {
    "\(error)" + (error.cause == .refusedAddress ? "; add the host to keySetHosts in the cluster file" : "")
  }

  /// Refreshes stale provider data for these logins in the background and drops the rest. Returns the errors by policy.
  func keep(_ logins: [Login]) -> [String: String] {
    let names: Set<String> = Set(logins.map(\.policy))
    entries = entries.filter { names.contains($0.key) }
    histories = histories.filter { names.contains($0.key) }
    for login in logins { if let oidc = login.oidc { fetchIfDue(login, oidc) } }
    return entries.compactMapValues { $0.failure?.reason }.merging(histories.compactMapValues(\.tokenFailure)) { first, _ in
      first
    }
  }

  /// The current warning of each policy that has one.
  var warnings: [String: String] {
    histories.compactMapValues { history in
      guard let rejection = history.rejection, !history.hasTokens, rejection.until > .now else {
        return history.userInfoFailure
      }
      return "no login has succeeded yet, and a browser has come back from the provider with \(rejection.reason)"
    }
  }

  /// Anybody can forge a rejection, so it is only a warning, is not overwritten for a while, and ends at the next successful
  /// login.
  func note(rejection reason: String, of login: Login) {
    if let earlier = histories[login.policy]?.rejection, earlier.until > .now { return }
    histories[login.policy]?.rejection = (reason, .now + LoginServiceLimits.rejectionMemory)
  }

  private func fetchIfDue(_ login: Login, _ oidc: OpenIDLogin) {
    let policy: String = login.policy
    if entries[policy]?.settings != oidc {
      entries[policy] = Entry(settings: oidc)
      histories[policy] = History()
    }
    guard let entry = entries[policy], entry.fetch == nil, entry.due <= .now else { return }
    entries[policy]?.fetch = Task {
      var metadata: ProviderMetadata? = entry.metadata
      var failure: LoginFailure? = nil
      do throws(LoginFailure) { metadata = try await self.discover(oidc, for: login) } catch { failure = error }
      guard entries[policy]?.settings == oidc else { return }
      let pause: Duration = failure == nil ? LoginServiceLimits.providerMemory : LoginServiceLimits.providerPause
      entries[policy] = Entry(settings: oidc, metadata: metadata, failure: failure, due: .now + pause)
    }
  }

  private func discover(_ oidc: OpenIDLogin, for login: Login) async throws(LoginFailure) -> ProviderMetadata {
    guard let source = try? DocumentSource(issuer: oidc.issuer) else { throw .misconfigured("provider.issuer is too long") }
    let provider = try OpenIDProvider(parsing: try await document(at: source.url, for: login), for: oidc)
    let keys: JSONWebKeySet? = try? JSONWebKeySet(
      parsing: try await document(at: provider.keys, for: login), allowsSecrets: false)
    // Keep the cached keys if the JWKS server fails.
    let needsNoKeys = provider.signsWithSecret && entries[login.policy]?.metadata?.keys == nil
    guard keys != nil || needsNoKeys else {
      throw .unavailable("the provider's keys cannot be read from \(provider.keys)")
    }
    return ProviderMetadata(provider: provider, keys: keys)
  }

  private func document(at url: HTTPURL, for login: Login) async throws(LoginFailure) -> [UInt8] {
    let rules: HTTPClient.Rules = await self.rules(of: login, for: url)
    do throws(HTTPClientError) {
      return try await client.document(at: url, rules, within: LoginServiceLimits.providerTime)
    } catch {
      throw .unavailable("the provider's configuration cannot be fetched: \(Self.words(for: error))")
    }
  }

  /// The provider's configuration and keys, which are fetched if they are not cached.
  ///
  /// - Parameter isOutdated: if true, they are fetched again even if they are cached, unless a fetch has just failed.
  private func metadata(_ login: Login, _ oidc: OpenIDLogin, isOutdated: Bool = false) async throws(LoginFailure)
    -> ProviderMetadata
  {
    if isOutdated, entries[login.policy]?.failure == nil { entries[login.policy]?.due = .now }
    fetchIfDue(login, oidc)
    if isOutdated || entries[login.policy]?.metadata == nil { await entries[login.policy]?.fetch?.value }
    guard let metadata = entries[login.policy]?.metadata else {
      throw entries[login.policy]?.failure ?? .unavailable("the policy has just changed")
    }
    return metadata
  }

  func provider(of login: Login, _ oidc: OpenIDLogin) async throws(LoginFailure) -> OpenIDProvider {
    try await metadata(login, oidc).provider
  }

  /// Exchanges an authorization code or refresh token. Returns the updated session, and the ID token if any.
  func trade(
    _ grant: [(String, String)], for login: Login, _ oidc: OpenIDLogin, continuing old: LoginSession,
    _ expected: OpenIDProvider.Expectation
  ) async throws(LoginFailure) -> (session: LoginSession, idToken: String?) {
    let provider: OpenIDProvider = try await provider(of: login, oidc)
    let tokens: ProviderTokens
    let isRefresh: Bool = if case .nonce = expected { false } else { true }
    do throws(LoginFailure) { tokens = try await post(grant, to: provider, oidc, for: login, isRefresh: isRefresh) } catch {
      histories[login.policy]?.tokenFailure = if case .refused = error { nil } else { error.reason }
      throw error
    }
    histories[login.policy]?.tokenFailure = nil
    histories[login.policy]?.hasTokens = true
    var verified: JSONWebToken?
    if let text = tokens.idToken {
      verified = try await verify(text, login, oidc, expected)
    } else if !isRefresh {
      throw .refused("the provider has sent no ID token")
    }
    var session: LoginSession = old
    session.take(tokens, verified, for: oidc, at: UInt64(max(0, clock.seconds)))
    if let verified, oidc.asksForClaims, let url = provider.userInfoEndpoint {
      do throws(LoginFailure) { session.userInfo = try await userInfo(at: url, tokens, beside: verified, for: login) } catch {
        histories[login.policy]?.userInfoFailure = "users may lack claims, since the provider's UserInfo fails: \(error.reason)"
        // Fail the login, since a user without the UserInfo claims might bypass a DENY policy. A refresh keeps the old claims.
        if !isRefresh, histories[login.policy]?.hasUserInfo == true { throw .unavailable(error.reason) }
      }
    }
    return (session, tokens.idToken)
  }

  private func userInfo(at url: HTTPURL, _ tokens: ProviderTokens, beside token: JSONWebToken, for login: Login)
    async throws(LoginFailure) -> UserInfo
  {
    let headers: [HTTPField] = [
      HTTPField("authorization", "Bearer \(tokens.accessToken)"), HTTPField("accept", "application/json"),
    ]
    let rules: HTTPClient.Rules = await self.rules(of: login, for: url)
    let response: HTTPClient.Response
    do throws(HTTPClientError) {
      response = try await client.send(
        HTTPClient.Request(url, headers: headers), rules, within: LoginServiceLimits.userInfoTime)
    } catch { throw .unavailable(Self.words(for: error)) }
    guard response.status == 200 else { throw .unavailable("it answers \(response.status)") }
    let found = try UserInfo(parsing: response.body, beside: token)
    histories[login.policy]?.userInfoFailure = nil
    if !found.isEmpty { histories[login.policy]?.hasUserInfo = true }
    return found
  }

  private func post(
    _ grant: [(String, String)], to provider: OpenIDProvider, _ oidc: OpenIDLogin, for login: Login, isRefresh: Bool
  ) async throws(LoginFailure) -> ProviderTokens {
    let rules: HTTPClient.Rules = await self.rules(of: login, for: provider.tokenEndpoint)
    let (body, authorization): ([UInt8], String?) = provider.tokenRequest(grant, for: oidc)
    var headers: [HTTPField] = [
      HTTPField("content-type", "application/x-www-form-urlencoded"), HTTPField("accept", "application/json"),
    ]
    if let authorization { headers.append(HTTPField("authorization", authorization)) }
    let request = HTTPClient.Request(provider.tokenEndpoint, method: "POST", headers: headers, body: body)
    let response: HTTPClient.Response
    do throws(HTTPClientError) {
      response = try await client.send(request, rules, within: LoginServiceLimits.providerTime)
    } catch {
      throw .unavailable("the provider's token endpoint does not answer: \(Self.words(for: error))")
    }
    return try ProviderTokens(status: response.status, body: response.body, isRefresh: isRefresh)
  }

  private func verify(
    _ text: String, _ login: Login, _ oidc: OpenIDLogin, _ expected: OpenIDProvider.Expectation
  ) async throws(LoginFailure) -> JSONWebToken {
    guard let token = try? JSONWebToken(parsing: Array(text.utf8)) else { throw .refused("the ID token cannot be read") }
    var metadata: ProviderMetadata = try await metadata(login, oidc)
    if !metadata.provider.hasSigned(token, by: metadata.keys, for: oidc) {
      // The provider may have a new key.
      metadata = try await self.metadata(login, oidc, isOutdated: true)
      guard metadata.provider.hasSigned(token, by: metadata.keys, for: oidc) else {
        throw .refused("the ID token has a wrong signature")
      }
    }
    try metadata.provider.check(token, for: oidc, expected, at: UInt64(max(0, clock.seconds)))
    return token
  }
}
