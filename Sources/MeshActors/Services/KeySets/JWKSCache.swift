import HTTPClient
import JOSE
import Primitives
import SnapshotModel

/// Caches the JWKS that verify tokens (Istio, RequestAuthentication `jwksUri`, or the issuer's discovery). It prefetches them and
/// keeps the last good copy in memory and on disk. Tokens are refused until a fetch has succeeded.
///
/// Many people can configure these URLs, and they are fetched from inside the network: so a fetch keeps to the `EgressAllowlist`,
/// and follows no redirect.
public struct JWKSCache: Sendable {
  /// The cache's content at one moment.
  public struct Holdings: Sendable {
    /// The version grows with each change, so that older holdings never replace newer ones.
    public var version: UInt64 = 0
    public var sets: [TokenRule.KeySource: JSONWebKeySet] = [:]

    public init() {}
  }

  private let documents: DocumentFetcher<JSONWebKeySet>
  private let allowlist: EgressAllowlist
  private let servers: KeyServers?

  /// - Parameters:
  ///   - mesh: fetches from services of the mesh, and `client` from all other hosts.
  ///   - allowedHosts: the hosts that may be called at any address.
  ///   - directory: where key sets are kept for the next start.
  ///   - changed: is called with all key sets whenever one has changed. The calls may arrive out of order.
  public init(
    client: HTTPClient, mesh: KeyServerClient? = nil, allowlist: EgressAllowlist, allowedHosts: Set<String>,
    directory: String,
    seed: UInt64,
    unixSeconds: @escaping @Sendable () -> Int64, tell: @escaping @Sendable (Notice) -> Void,
    changed: @escaping @Sendable (Holdings) async -> Void
  ) {
    self.allowlist = allowlist
    servers = mesh?.servers
    documents = DocumentFetcher(
      Self.kind, files: DocumentFiles(in: directory, bytesMax: JSONWebKeySet.limits.bytes), seed: seed,
      fetch: { url, source, limit throws(HTTPClientError) in
        var rules = HTTPClient.Rules(bodyBytesMax: JSONWebKeySet.limits.bytes)
        rules.addresses = await allowlist.rule(in: source.namespace, allowing: allowedHosts)
        if let document = try await mesh?.document(at: url, of: TokenRule.KeySource(source), rules.addresses, within: limit) {
          return document
        }
        do throws(HTTPClientError) { return try await client.document(at: url, rules, within: limit) } catch {
          guard url.host.split(separator: ".").contains("svc") else { throw error }
          throw HTTPClientError(url, "the mesh has no service with this name and port, and outside it: \(error.reason)")
        }
      },
      unixSeconds: unixSeconds, tell: tell
    ) { contents, version in
      var holdings = Holdings()
      holdings.version = version
      for (source, set) in contents { holdings.sets[TokenRule.KeySource(source)] = set }
      await changed(holdings)
    }
  }

  private static let kind = DocumentKind<JSONWebKeySet>(
    name: "key set", consequence: "tokens that need it are refused",
    parse: { try JSONWebKeySet(parsing: $0, allowsSecrets: false) },
    summary: { $0.keys.count == 1 ? "1 key" : "\($0.keys.count) keys" }, interval: FetchLimits.keySetInterval,
    secondsMax: FetchLimits.keySetSecondsMax)

  public var statuses: [DocumentStatus<JSONWebKeySet>] { get async { await documents.statuses } }

  /// Keeps the key sets of exactly these rules. Returns once the saved copies of the new ones have been published.
  ///
  /// - Parameters:
  ///   - servers: the key servers in the mesh. They are asked only while a workload of this node verifies their tokens.
  ///   - revision: the revision of the configuration. A new one may have policies that admit a fetch which was denied before.
  public func want(_ rules: [TokenRule], servers: [TokenRule.KeySource: [KeyServer]] = [:], revision: UInt64 = 0) async {
    var sources: [DocumentSource: Duration] = [:]
    for rule in rules {
      guard let source = DocumentSource(rule.keys) else { continue }
      sources[source] = max(sources[source] ?? .zero, rule.fetchTime ?? FetchLimits.keySetTime)
    }
    // A key server of the mesh is not asked while it has no callers here. Otherwise a failed fetch is repeated at once
    // when the servers or the revision change.
    var conditions: [DocumentSource: FetchCondition] = [:]
    for (keys, keyServers) in servers {
      guard let source = DocumentSource(keys) else { continue }
      var hasher = Hasher()
      hasher.combine(keyServers)
      hasher.combine(revision)
      conditions[source] = keyServers.first?.callers.isEmpty == true ? .unused : .version(hasher.finalize())
    }
    await documents.want(sources, conditions: conditions)
  }

  /// Fetches the keys by which the served workloads and gateways verify tokens.
  public func follow(_ snapshots: SnapshotPublisher) async {
    var followed: UInt64?
    // Concurrent calls can finish out of order, so loop until the latest revision has been applied.
    while let serving = await snapshots.serving, serving.snapshot.revision != followed {
      // Keep the saved key sets until a configuration exists, or the first one is on trial.
      guard serving.snapshot.revision > 0 || serving.trial != nil else { return }
      followed = serving.snapshot.revision
      await want(serving.tokenRules, servers: servers?.all ?? [:], revision: serving.snapshot.revision)
    }
  }

  /// Returns once each new key set has been fetched and published, or has failed once. False if there are no key sets.
  package func settle() async -> Bool { await documents.settle { [allowlist] in allowlist.isTeam($0.namespace) } }

  /// Fetches a key set early because it lacks a token's key. Anybody can send such a token, so at most once a minute.
  public func refreshNow(_ source: TokenRule.KeySource) async {
    if let source = DocumentSource(source) { await documents.refreshNow(source) }
  }

  public func close() async { await documents.close() }
}

extension DocumentSource {
  /// Returns nil for inline keys, and for an invalid URL, which `apply` has already reported.
  fileprivate init?(_ source: TokenRule.KeySource) {
    do throws(NameError) {
      switch source {
      case .inline: return nil
      case .url(let url, _): try self.init(parsing: url)
      case .discovery(let issuer, _): try self.init(issuer: issuer)
      }
    } catch { return nil }
    namespace = source.namespace
  }
}

extension TokenRule.KeySource {
  fileprivate init(_ source: DocumentSource) {
    let name = source.name
    let namespace = source.namespace
    self = source.isDiscovered ? .discovery(issuer: name, namespace: namespace) : .url(name, namespace: namespace)
  }
}
