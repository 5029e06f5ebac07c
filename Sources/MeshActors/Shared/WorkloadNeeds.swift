import Capture
import Networking
import Primitives

/// The identities and ports that this node's workloads currently require.
public struct WorkloadNeeds: Sendable {
  /// Incremented on every change, so that an older value never replaces a newer one.
  public var version: UInt64 = 0
  public var outboundPorts: [WorkloadKey: UInt16] = [:]
  public var forwards: [WorkloadKey: [PortForward]] = [:]
  public var captures: [WorkloadKey: NetworkCapture] = [:]
  public var hostCaptures: [WorkloadKey: HostCaptureSettings] = [:]
  public var users: [WorkloadKey: WorkloadUsers] = [:]
  public var applications: [WorkloadKey: ApplicationOwners] = [:]
  /// The service accounts that need certificates, each with a workload that proves that this node hosts it.
  public var accounts: [AccountKey: WorkloadKey] = [:]
}

/// A local port that the node opens for a workload, forwarding opaque TCP through the mesh to a host and port.
public struct PortForward: Sendable, Hashable {
  public var port: UInt16
  /// The target's host, in lower case. An IPv6 address has no brackets.
  public var host: String
  public var target: UInt16

  public init(port: UInt16, host: String, target: UInt16) {
    self.port = port
    self.host = host
    self.target = target
  }
}

/// The ports in a private network on which this node receives the application's captured calls.
public struct NetworkCapture: Sendable, Hashable {
  public var address: IPAddress
  public var ports: Set<UInt16>

  public init(_ network: PrivateNetwork) {
    address = network.address
    ports = network.ports
  }
}
