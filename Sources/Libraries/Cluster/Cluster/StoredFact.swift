import Primitives

/// Facts of this node alone that outlive the process.
public enum StoredFact {
  /// The highest incarnation this node used.
  public static let incarnation = "incarnation"
  /// The control state as last applied, to serve from while no voter is reachable.
  public static let controlState = "control-state"
  /// There once the node has left for good: it stays out until somebody says otherwise.
  public static let departure = "departure"
  /// All registry rows in one value, which versions up to 0.3.0 write when they stop. It is dropped when `RowStore` is next written,
  /// so where it exists, it is the newer of the two.
  public static let registryRows = "registry-rows"
  /// Where the other members were last seen.
  static let addressBook = "address-book"
  /// The settings of the cluster file when the log last had its edits.
  public static let fileSettings = "file-settings"
  /// There once the log has had `hardened` of the cluster file.
  public static let hardened = "hardened"
  /// The record of calls at the last reload, as JSON.
  public static let recordedCalls = "recorded-calls"
  /// Which outbound port belongs to which workload.
  public static let outboundPorts = "outbound-ports"
  /// The workloads that were registered, for a process that resumes their listeners.
  public static let workloads = "workloads"
  /// The gateways that were added by command, as JSON.
  public static let gateways = "gateways"
  /// On a border: its rows about other sites, for a start while those are silent.
  public static let attachedUnits: String = "attached-units"
  public static let borderRows: String = "border-rows"

  public static func bytes(_ number: UInt64) -> [UInt8] {
    var writer = ByteWriter(reserving: 8)
    writer.uint64(number)
    return writer.bytes
  }

  public static func number(_ bytes: [UInt8]?) -> UInt64? {
    guard let bytes else { return nil }
    var reader = ByteReader(bytes)
    return try? reader.uint64()
  }
}
