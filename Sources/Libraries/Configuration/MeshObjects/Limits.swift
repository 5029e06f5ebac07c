import Primitives

/// What configuration may cost before it is accepted. Beyond a limit the source is refused with a finding that names it.
public enum ConfigLimits {
  /// Bytes of one source (a file or a request body). Kubernetes accepts 3 MiB a request; a whole sample set is 100 KiB.
  public static let sourceBytesMax = 4 << 20
  /// Nesting of mappings and sequences. The deepest Istio object nests about 12 levels.
  public static let depthMax = 64
  /// Nodes of one source after aliases are expanded: bounds memory at about 100 bytes each, so a small file cannot
  /// grow to gigabytes ("billion laughs").
  public static let nodesMax = 500_000
  /// Bytes that the aliases of one source stand for, and as a multiple of the source (Kubernetes: 100 times its values).
  static let aliasedBytesMax = 8 << 20
  static let aliasGrowthMax = 200
  /// Bytes of all objects of one change: more than a cluster stores.
  static let changeBytesMax = 64 << 20
  /// Names that a hint lists.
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
  /// Names of one namespace that are compared for a hint; among more there is none.
  static let hintCandidatesMax = 500
  /// Objects that a change is analyzed together with when it is applied: some analyzers compare each with each. Of more,
  /// `analyze` tells by itself.
  static let analyzedMax = 1_000
  /// Namespaces with workloads from which each destination of a mesh-wide route is looked up: the work is their product.
  static let clientNamespacesMax: Int = 256
  /// Findings of one analyzer, and bytes of the reason of one: some are about pairs of items, and list all that are involved.
  static let analysisFindingsMax = 20_000
  static let reasonBytesMax = 2_000
  /// Combinations of namespace, host and port that an analyzer compares: each object multiplies its own.
  static let analyzedPlacesMax = 100_000
  /// Warnings and remarks kept for one change set; what follows is left out, and that is said.
  public static let remarksMax = 5_000
  /// Bytes of a direct response body (Istio: error above 1 MB, warning above 100 kB).
  public static let directResponseBytesMax = 1_000_000
  public static let directResponseBytesWarning = 100_000
  /// Names in Kubernetes' DNS-subdomain form.
  public static let subdomainBytesMax = 253
  /// Bytes of the path of a Unix socket (`sun_path`, with room for the NUL).
  public static let socketPathBytesMax = 107
  /// Of a key set that stands in a policy: real ones have a handful of keys and some 30 KiB, with certificates.
  static let keySet = JSONValue.Limits(bytes: 512 * 1024, depth: 16, values: 20_000)
  /// SPIFFE bundles that are fetched (`caCertificates[].spiffeBundleUrl`): with 128 authorities each, half of what workloads trust.
  public static let trustBundleURLsMax = 16
  /// A body that the proxy holds for an authorizer or a filter (`maxRequestBytes`, `per_connection_buffer_limit_bytes`): people
  /// write up to this for uploads. A node's own budget for all such bodies bounds its memory.
  static let heldBodyBytesMax = 1 << 30
  /// Each busy connection has a timer at this interval.
  static let reportingIntervalMin: Duration = .seconds(1)
}
