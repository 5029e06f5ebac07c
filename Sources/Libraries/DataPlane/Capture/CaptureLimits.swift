/// Limits of capturing.
public enum CaptureLimits {
  /// Exclusions of one workload in each direction. Each is a rule that its new connections pass; Istio's users list a dozen.
  static let exclusionsMax = 256
  /// Bytes of a control group's path. Kubernetes' nested ones have about 250.
  static let controlGroupBytesMax = 1_024
  /// Groups below a workload's that are searched for a listener's. A socket unit has one for each connection.
  static let nestedGroupsMax: Int = 4_096
  /// Further names of one Compose service. Each is a label of its workloads; public projects have up to three.
  static let aliasesMax: Int = 16
  /// Between two tries of the ways through the firewall.
  public static let probeInterval: Duration = .seconds(15)
  /// Bytes of a unit's name before `.service`: its slice adds the parent's name, within systemd's 255.
  static let unitNameBytesMax = 128
  /// Bytes of `nsswitch.conf` and of a process's list of control groups, which have a few hundred.
  static let textBytesMax = 64 * 1_024
  /// Between two looks for tables and routes that a firewall or network manager has removed.
  public static let repairInterval: Duration = .seconds(2)
  /// How long a node keeps the rules of its previous process for workloads that have not registered again. They try four times a
  /// second, and may wait ten seconds for a certificate.
  public static let takeoverTimeout: Duration = .seconds(30)
  /// Pairs of an address and a STRICT port whose resets the kernel counts between two readings; further ones are reset uncounted.
  static let resetCallersMax = 1_024
  /// For a handshake over loopback, which the kernel completes within `connect` unless a rule drops it.
  static let probeTimeout: Duration = .milliseconds(500)
}
