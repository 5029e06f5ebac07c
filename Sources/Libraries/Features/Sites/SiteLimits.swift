/// The limits of sites, and of what they tell each other.
public enum SiteLimits {
  /// Every node keeps the CAs of all sites, and the log has a record for each.
  public static let sitesMax: Int = 16
  /// Each takes a row of every border.
  public static let guestsMax: Int = 250
  /// Addresses of one site's borders; two are enough for failover.
  public static let addressesMax: Int = 8
  static let hostBytesMax: Int = 253
  static let domainBytesMax: Int = 255
  public static let keyBytes: Int = 32
  /// Of a sealed key or a proof.
  static let secretBytesMax: Int = 128
  /// A greeting is read before its sender has proved anything.
  public static let greetingBytesMax: Int = 1024
  static let tokenBytesMax: Int = 16 << 10
  static let problemBytesMax: Int = 1024

  /// As a workload's row has them.
  static let portsMax: Int = 64
  static let labelsMax: Int = 64
  static let textBytesMax: Int = 317
  static let weightMax: UInt64 = 1_000_000
  /// With the ports of its service, one workload has to fit into a row.
  static let workloadBytesMax: Int = 8 << 10
  static let rowBytesMax: Int = 15 << 10
  /// Of all sites together. The rest of an owner's 2,048 rows and 2 MiB is for the border's own workloads.
  public static let importedRowsMax: Int = 1_000
  public static let importedBytesMax: Int = 1 << 20

  static let certificateBytesMax: Int = 4096
  static let grantEntriesMax: Int = 1024

  public static let pingInterval: Duration = .seconds(1)
  /// Three pings: two retransmissions of one fit into it at a round trip of 250 ms.
  public static let silence: Duration = .seconds(3)
}

/// How much one site may tell another.
public struct NewsLimits: Sendable {
  public let services: Int
  let serviceBytes: Int
  let authorities: Int
  let authorityBytes: Int

  /// About 5,000 workloads with a few labels each, and 1,000 nodes that all renew their CAs at once.
  public static let site: NewsLimits = .init(
    services: 500, serviceBytes: 512 << 10, authorities: 2_100, authorityBytes: 1_280 << 10)
  public static let guest: NewsLimits = .init(
    services: 32, serviceBytes: 32 << 10, authorities: 16, authorityBytes: 32 << 10)
}
