import HTTPClient
import Networking
import Primitives

/// Caches the SPIFFE bundles that the configuration names (Istio, `caCertificates[].spiffeBundleUrl`). It refreshes each as its
/// hint says, keeps the last good copy in memory and on disk, and publishes changes.
public struct SPIFFEBundleCache: Sendable {
  /// CA certificates, keyed by the URL that they were fetched from.
  public typealias Authorities = [HTTPURL: [Certificate]]

  /// The cache's content at one moment.
  public struct Holdings: Hashable, Sendable {
    /// The version grows with each change, so that older holdings never replace newer ones.
    public var version: UInt64 = 0
    public var authorities: Authorities = [:]
    /// The JWT signing keys from each trust domain's bundle.
    public var tokenKeys: [HTTPURL: [JSONValue]] = [:]

    public init() {}
  }

  private let documents: DocumentFetcher<SPIFFEBundle>

  /// - Parameters:
  ///   - directory: where bundles are kept for the next start.
  ///   - changed: is called with all bundles whenever one has changed. The calls may arrive out of order.
  public init(
    client: HTTPClient, directory: String, seed: UInt64, unixSeconds: @escaping @Sendable () -> Int64,
    tell: @escaping @Sendable (Notice) -> Void, changed: @escaping @Sendable (Holdings) async -> Void
  ) {
    let rules = Self.rules
    self.init(
      fetch: { url, _, limit throws(HTTPClientError) in try await client.document(at: url, rules, within: limit) },
      directory: directory, seed: seed, unixSeconds: unixSeconds, tell: tell, changed: changed)
  }

  init(
    fetch: @escaping DocumentFetcher<SPIFFEBundle>.Fetch, directory: String, seed: UInt64,
    unixSeconds: @escaping @Sendable () -> Int64, tell: @escaping @Sendable (Notice) -> Void,
    changed: @escaping @Sendable (Holdings) async -> Void
  ) {
    documents = DocumentFetcher(
      Self.kind, files: DocumentFiles(in: directory, bytesMax: FetchLimits.bundleBytesMax), seed: seed, fetch: fetch,
      unixSeconds: unixSeconds, tell: tell
    ) { contents, version in
      var holdings = Holdings()
      holdings.version = version
      for (source, bundle) in contents {
        holdings.authorities[source.url] = bundle.authorities
        holdings.tokenKeys[source.url] = bundle.tokenKeys
      }
      await changed(holdings)
    }
  }

  static let kind = DocumentKind<SPIFFEBundle>(
    name: "SPIFFE bundle", consequence: "nobody is trusted for it", parse: { try SPIFFEBundle(parsing: $0) },
    summary: { bundle in
      let number = bundle.sequence.map { ", sequence \($0)" } ?? ""
      return (bundle.authorities.count == 1 ? "1 authority" : "\(bundle.authorities.count) authorities") + number
    }, interval: FetchLimits.bundleInterval, hint: \.refreshHint,
    differs: { ($0.authorities, $0.tokenKeys) != ($1.authorities, $1.tokenKeys) })

  private static let rules = {
    var rules = HTTPClient.Rules(bodyBytesMax: FetchLimits.bundleBytesMax)
    rules.redirectsMax = FetchLimits.bundleRedirectsMax
    return rules
  }()

  public var statuses: [DocumentStatus<SPIFFEBundle>] { get async { await documents.statuses } }

  /// Replaces the set of wanted bundles. Returns once the saved copies of the new ones have been published.
  public func want(_ urls: [HTTPURL]) async {
    await documents.want(Dictionary(urls.map { (DocumentSource(at: $0), ClientLimits.time) }) { first, _ in first })
  }

  public func close() async { await documents.close() }
}
