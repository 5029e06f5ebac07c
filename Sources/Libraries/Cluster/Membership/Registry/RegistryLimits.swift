import Primitives

/// Bounds of the registry: what a row may hold, how many there may be, and what one message carries.
public enum RegistryLimits {
  /// Bytes of one row's signed payload: a node row carries a certificate chain, a workload row its labels and ports.
  public static let payloadBytesMax = 16 * 1024
  /// Bytes of a signature: ECDSA P-256 needs 72, RSA 4096 needs 512.
  public static let signatureBytesMax = 512
  /// Bytes of a namespace or row name: a DNS label.
  public static let rowNameBytesMax = DNSLabel.bytesMax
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
  /// Certificates in a node row: leaf, node CA, an operator's root chain.
  public static let certificatesMax = 6
  /// CAs that a node names as the issuers of its certificates: the role would have to move that often within one lifetime.
  public static let issuersMax = 32
  static let programVersionBytesMax: Int = 32
  /// Bytes of one certificate in DER.
  public static let certificateBytesMax = 4096
  /// Rows one owner may have, tombstones included: one host runs hundreds of workloads, not thousands.
  public static let rowsPerOwnerMax = 2048
  /// Bytes one owner's rows may take.
  public static let bytesPerOwnerMax = 2 * 1024 * 1024
  /// Keys of changed rows that are remembered at least: a reader that lags by more compares everything.
  public static let recentChangesMax = 2048
  /// Owners known to the registry: all members and the recently forgotten.
  public static let ownersMax = 4096
  /// Bytes of all rows together: beyond it new rows are refused and said so.
  public static let registryBytesMax = 256 * 1024 * 1024
  /// Rows in one message.
  public static let rowsPerMessageMax = 256
  /// Bytes of rows in one message: a page, so urgent frames pass between two.
  public static let pageBytesMax = 64 * 1024
  /// Owners in one digest message; a larger registry is compared in several.
  public static let digestOwnersMax = 512
  /// Owners asked for in one request.
  public static let requestOwnersMax = 64
  /// Owners whose rows count as news when they come or are missing at once; with more, the node is catching up.
  static let newsOwnersMax: Int = 16
  /// Owners that a node asks for at once: it answers no probe while it verifies their rows, a millisecond or two for each.
  static let askedOwnersMax: Int = 24
}
