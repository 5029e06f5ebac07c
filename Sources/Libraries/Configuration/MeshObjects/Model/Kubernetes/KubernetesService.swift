/// A Kubernetes `Service`, as far as it describes the mesh: its ports and the workloads behind it.
public struct KubernetesService: Hashable, Sendable {
  public var ports: [Port]
  /// Labels of the workloads; empty: none are selected by label.
  public var selector: [String: String]
  /// Virtual addresses; `None` is left out.
  public var clusterIPs: [String]
  /// `clusterIP: None`
  public var isHeadless = false
  /// DNS lists endpoints that are not ready, too.
  public var publishesNotReadyAddresses = false
  /// `ipFamilies` has IPv6, or `ipFamilyPolicy` asks for both families.
  public var wantsIPv6 = false
  /// The alias target, inside or outside the mesh, in lower case and without a trailing dot.
  public var externalName: String?
  /// `sessionAffinity: ClientIP`: one client's connections and requests go to one endpoint.
  public var isSticky: Bool
  /// `PreferClose`, `PreferSameZone` or `PreferSameNode`.
  public var trafficDistribution: String?

  public struct Port: Hashable, Sendable {
    public var name: String
    public var port: UInt16
    public var targetPort: IntOrString?
    public var appProtocol: String?
    public var transport: Transport
    public var isUDP: Bool { transport == .udp }
  }

  public enum Transport: String, Sendable {
    case tcp = "TCP"
    case udp = "UDP"
    case sctp = "SCTP"
  }
}
