/// Addresses behind a Service written by hand (Kubernetes `Endpoints` and `EndpointSlice`).
public struct KubernetesEndpoints: Hashable, Sendable {
  /// The Service: the object's own name, or the slice's `kubernetes.io/service-name` label.
  public var serviceName: String?
  public var groups: [Group]

  /// Addresses that all serve the same ports.
  public struct Group: Hashable, Sendable {
    public var addresses: [Address]
    public var ports: [Port]
  }
  public struct Address: Hashable, Sendable {
    /// An IP address, or a name in slices of the type FQDN.
    public var address: String
    public var isReady: Bool
    public var zone: String
    /// Empty: none is written.
    public var hostname: String
  }
  public struct Port: Hashable, Sendable {
    /// The name of the Service's port; empty for a Service with one port.
    public var name: String
    public var port: UInt16
  }
}
