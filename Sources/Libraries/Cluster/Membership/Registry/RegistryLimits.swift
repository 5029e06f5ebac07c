import Primitives

/// Limits on the size and number of registry entries, and on the messages that carry them.
public enum RegistryLimits {
  /// The most bytes in an entry's signed payload, enough for a node's certificate chain or a workload's labels and ports.
  public static let payloadBytesMax = 16 * 1024
  /// Bytes of a signature: ECDSA P-256 needs 72, RSA 4096 needs 512.
  public static let signatureBytesMax = 512
  /// The most bytes in an entry's namespace or name, each of which is a DNS label.
  public static let entryNameBytesMax = DNSLabel.bytesMax
  /// Labels of a workload, as many as Kubernetes users attach at the most.
  public static let labelsMax = 64
  /// Bytes of a label key (Kubernetes: prefix 253, `/`, name 63).
  public static let labelKeyBytesMax = 317
  /// Bytes of a label value (Kubernetes: 63).
  public static let labelValueBytesMax = 63
  /// Ports of a workload.
  public static let portsMax = 64
  /// Bytes of a port's protocol name.
  public static let protocolBytesMax = 32
  /// Highest load-balancing weight, as Envoy's endpoint weights are used by Istio.
  public static let weightMax: UInt32 = 1_000_000
  /// The most certificates in a node's entry: the leaf, the node's CA and an operator's chain.
  public static let certificatesMax = 6
  /// The most issuing CAs that a node reports. The CA role would have to move this often within one certificate lifetime.
  public static let issuersMax = 32
  static let programVersionBytesMax: Int = 32
  /// Bytes of the CA certificates in a node's entry. The rest of the payload is for its own certificate and its reports.
  public static let authorityChainBytesMax: Int = payloadBytesMax - 2048
  /// The most entries per node, including tombstones. A host runs hundreds of workloads, not thousands.
  public static let entriesPerOwnerMax = 2048
  /// The most bytes that one node's entries may take.
  public static let bytesPerOwnerMax = 2 * 1024 * 1024
  /// The minimum number of changed keys that are remembered. A reader that lags further must compare all entries.
  public static let recentChangesMax = 2048
  /// Owners known to the registry: all members and the recently forgotten.
  public static let ownersMax = 4096
  /// The total size limit of the registry. Beyond it, new entries are rejected with an error.
  public static let registryBytesMax = 256 * 1024 * 1024
  public static let entriesPerMessageMax = 256
  /// The most bytes of entries per message. Paging lets urgent frames be sent in between.
  public static let pageBytesMax = 64 * 1024
  /// Owners in one digest message; a larger registry is compared in several.
  public static let digestOwnersMax = 512
  /// Owners asked for in one request.
  public static let requestOwnersMax = 64
  /// Changes from up to this many owners at once count as fresh updates. With more, the node is catching up.
  static let newsOwnersMax: Int = 16
  /// The most owners requested at once. Verifying takes 1–2 ms for each, during which the node responds to no probe.
  static let askedOwnersMax: Int = 24
}
