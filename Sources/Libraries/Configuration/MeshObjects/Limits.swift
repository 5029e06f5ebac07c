import Primitives

/// Resource limits for configuration input. A source that exceeds one is rejected with a finding that names the limit.
public enum ConfigLimits {
  /// Bytes of one source (a file or a request body). Kubernetes accepts 3 MiB a request; a whole sample set is 100 KiB.
  public static let sourceBytesMax = 4 << 20
  /// Nesting of mappings and sequences. The deepest Istio object nests about 12 levels.
  public static let depthMax = 64
  /// Nodes of one source after aliases are expanded: bounds memory at about 100 bytes each, so a small file cannot
  /// grow to gigabytes ("billion laughs").
  public static let nodesMax = 500_000
  /// The most bytes that a source's YAML aliases may expand to, absolutely and relative to its size (Kubernetes: 100 times its
  /// values).
  static let aliasedBytesMax = 8 << 20
  static let aliasGrowthMax = 200
  /// Bytes of all objects of one change: more than a cluster stores.
  static let changeBytesMax = 64 << 20
  /// The most names listed in an error's hint.
  static let hintNamesMax = 32
  /// Bytes of one scalar: a direct response body of 1 MB in base64, with room.
  public static let scalarBytesMax = 2 << 20
  /// Items of one list and keys of one mapping (the largest that Istio's own schema allows), so that checks that compare
  /// items with each other stay short.
  public static let itemsMax = 4_096
  /// Documents of one source, and objects after `List` kinds are expanded.
  public static let documentsMax = 20_000
  /// Findings kept for one document, and errors of one source before the rest of it is left unread.
  public static let findingsMax = 500
  /// The most names in a namespace to search for a spelling hint. With more, no hint is given.
  static let hintCandidatesMax = 500
  /// The most objects analysed with a change on `apply`, as some analyzers are quadratic. Beyond that, use `analyze`.
  static let analyzedMax = 1_000
  /// The most client namespaces in which a mesh-wide route's destinations are checked. The cost is namespaces × destinations.
  static let clientNamespacesMax: Int = 256
  /// The most findings per analyzer, and bytes per reason. Some findings cover pairs of items and list all those involved.
  static let analysisFindingsMax = 20_000
  static let reasonBytesMax = 2_000
  /// The most combinations of namespace, host and port that an analyzer compares. One object can produce very many.
  static let analyzedPlacesMax = 100_000
  /// The most warnings and notes kept for one change set. Further ones are dropped, with a notice.
  public static let remarksMax = 5_000
  /// Bytes of a direct response body (Istio: error above 1 MB, warning above 100 kB).
  public static let directResponseBytesMax = 1_000_000
  public static let directResponseBytesWarning = 100_000
  /// Names in Kubernetes' DNS-subdomain form.
  public static let subdomainBytesMax = 253
  /// Bytes of the path of a Unix socket (`sun_path`, with room for the NUL).
  public static let socketPathBytesMax = 107
  /// Limits for a JWKS that is inline in a policy. Real ones have a handful of keys and about 30 KiB with certificates.
  static let keySet = JSONValue.Limits(bytes: 512 * 1024, depth: 16, values: 20_000)
  /// The most SPIFFE bundles to fetch (`caCertificates[].spiffeBundleUrl`). At 128 CAs each, they fill half of a trust bundle.
  public static let trustBundleURLsMax = 16
  /// The largest body that may be buffered for an authorizer or a filter (`maxRequestBytes`,
  /// `per_connection_buffer_limit_bytes`). Users set this much for uploads. A per-node budget bounds the actual memory.
  static let heldBodyBytesMax = 1 << 30
  /// The shortest reporting interval, since each busy connection runs a timer at that interval.
  static let reportingIntervalMin: Duration = .seconds(1)
}
