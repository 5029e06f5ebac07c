import Capture

/// Asks the node to capture a workload's traffic in the host's network.
public struct HostCaptureRequest: Codable, Sendable, Hashable {
  /// The workload's processes: those of a control group, or those of a user.
  public var controlGroup: String?
  public var user: UInt32?
  /// Ports and CIDR blocks.
  public var excludeOutbound: [String]?
  public var excludeInbound: [String]?
  public var failClosed: Bool?
  /// Every port at which the control group listens is captured, not only the declared ones.
  public var allPorts: Bool?
  /// Whether the workload's systemd socket units are in the cgroup too.
  public var ownsSockets: Bool?

  public init(_ selector: ProcessSelector) {
    switch selector {
    case .controlGroup(let group): controlGroup = "\(group)"
    case .user(let id): user = id
    }
  }
}
