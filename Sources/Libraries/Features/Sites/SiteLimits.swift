/// The limits of sites, and of what they tell each other.
public enum SiteLimits {
  /// Every node keeps the CAs of all sites, and the log has a record for each.
  public static let sitesMax: Int = 16
  /// Each guest site needs one registry entry on every border.
  public static let guestsMax: Int = 250
  /// Addresses of one site's borders; two are enough for failover.
  public static let addressesMax: Int = 8
  static let hostBytesMax: Int = 253
  static let domainBytesMax: Int = 255
  public static let keyBytes: Int = 32
  /// The maximum size of an encrypted key or an authentication proof.
  static let secretBytesMax: Int = 128
  /// Kept small, because a greeting is read before its sender is authenticated.
  public static let greetingBytesMax: Int = 1024
  static let tokenBytesMax: Int = 16 << 10
  static let problemBytesMax: Int = 1024

  /// The same limit as in a workload's registry entry.
  static let portsMax: Int = 64
  static let labelsMax: Int = 64
  static let textBytesMax: Int = 317
  static let weightMax: UInt64 = 1_000_000
  /// One workload and the ports of its service must fit into one registry entry.
  static let workloadBytesMax: Int = 8 << 10
  static let entryBytesMax: Int = 15 << 10
  /// The total for all sites. The rest of a node's 2,048 registry entries and 2 MiB is for its own workloads.
  public static let importedEntriesMax: Int = 1_000
  public static let importedBytesMax: Int = 1 << 20

  static let grantEntriesMax: Int = 1024

  public static let pingInterval: Duration = .seconds(1)
  /// Three ping intervals, which allow two retransmissions of a ping at a round trip of 250 ms.
  public static let silence: Duration = .seconds(3)
}

/// Limits on the size of one site's advertisement to another.
public struct AdvertisementLimits: Sendable {
  public let services: Int
  let serviceBytes: Int
  let authorities: Int
  let authorityBytes: Int

  /// About 5,000 workloads with a few labels each, and 1,000 nodes that all renew their CAs at once.
  public static let site = AdvertisementLimits(
    services: 500, serviceBytes: 512 << 10, authorities: 2_100, authorityBytes: 1_280 << 10)
  public static let guest = AdvertisementLimits(
    services: 32, serviceBytes: 32 << 10, authorities: 16, authorityBytes: 32 << 10)
}
