/// Limits of capturing.
public enum CaptureLimits {
  /// The most exclusions per workload and direction. Each adds a rule for new connections; Istio users list a dozen.
  static let exclusionsMax = 256
  /// The maximum length of a cgroup path. Kubernetes' nested cgroups need about 250 bytes.
  static let controlGroupBytesMax = 1_024
  /// The most nested cgroups searched to find a listener's owner. A socket unit has one cgroup per connection.
  static let nestedGroupsMax: Int = 4_096
  /// The most aliases per Compose service. Each becomes a workload label; public projects use up to three.
  static let aliasesMax: Int = 16
  /// The interval between probes of whether the firewall lets captured traffic through.
  public static let probeInterval: Duration = .seconds(15)
  /// The maximum length of a unit name without `.service`. Its slice name adds the parent's and must fit in 255 bytes.
  static let unitNameBytesMax = 128
  /// The maximum size of `nsswitch.conf` and of a process's cgroup list, which normally have a few hundred bytes.
  static let textBytesMax = 64 * 1_024
  /// The interval between checks for tables and routes that a firewall or network manager has removed.
  public static let repairInterval: Duration = .seconds(2)
  /// How long a node keeps the rules of its previous process for workloads that have not registered again. They try four times a
  /// second, and may wait ten seconds for a certificate.
  public static let takeoverTimeout: Duration = .seconds(30)
  /// The most (client address, STRICT port) pairs whose resets the kernel counts between two polls. Further pairs are still
  /// reset, but not counted.
  static let resetCallersMax = 1_024
  /// The size of the stored guards. A thousand workloads with the usual few ports and exclusions need half a megabyte.
  public static let storedGuardsBytesMax: Int = 32 << 20
  /// The timeout of a loopback probe. The kernel completes the handshake within `connect` unless a rule drops it.
  static let probeTimeout: Duration = .milliseconds(500)
}
