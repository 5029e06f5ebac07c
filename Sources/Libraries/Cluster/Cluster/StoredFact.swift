import Primitives

/// The keys of the node-local values that persist across restarts.
public enum StoredFact {
  /// The highest incarnation this node used.
  public static let incarnation = "incarnation"
  /// The control state as last applied, to serve from while no voter is reachable.
  public static let controlState = "control-state"
  /// Present once the node has left permanently. It then stays out of the cluster until told otherwise.
  public static let departure = "departure"
  /// All registry entries in one value, as versions up to 0.3.0 write on shutdown. The next `RegistryStore` write deletes it, so
  /// if it exists it is the newer copy.
  public static let registryEntries = "registry-rows"
  /// Where the other members were last seen.
  static let addressBook = "address-book"
  /// The cluster file's settings as of the last time its edits were committed to the log.
  public static let fileSettings = "file-settings"
  /// The record of calls at the last reload, as JSON.
  public static let recordedCalls = "recorded-calls"
  /// Which outbound port belongs to which workload.
  public static let outboundPorts = "outbound-ports"
  /// The workloads that were registered, for a process that resumes their listeners.
  public static let workloads = "workloads"
  /// The gateways that were added by command, as JSON.
  public static let gateways = "gateways"
  public static let attachedUnits: String = "attached-units"
  /// A border node's registry entries for other sites, so that it can start while those sites are unreachable.
  public static let borderEntries: String = "border-rows"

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
