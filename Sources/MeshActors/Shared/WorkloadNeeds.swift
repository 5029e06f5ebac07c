import Capture
import Networking
import Primitives

/// The needs of this node's workloads at one moment.
public struct WorkloadNeeds: Sendable {
  /// Grows with every change, so that an older answer never replaces a newer one.
  public var version: UInt64 = 0
  public var outboundPorts: [WorkloadKey: UInt16] = [:]
  public var forwards: [WorkloadKey: [PortForward]] = [:]
  public var captures: [WorkloadKey: NetworkCapture] = [:]
  public var hostCaptures: [WorkloadKey: HostCaptureSettings] = [:]
  public var containerNetworks: [WorkloadKey: [AddressBlock]] = [:]
  public var users: [WorkloadKey: WorkloadUsers] = [:]
  /// The identities, each with the workload that shows that this node hosts it.
  public var accounts: [AccountKey: WorkloadKey] = [:]
}

/// A port that a workload's node opens for it: connections go to a host and port by the mesh's rules, as opaque bytes.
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

/// The ports of a private network at which this node takes what an application calls.
public struct NetworkCapture: Sendable, Hashable {
  public var address: IPAddress
  public var ports: Set<UInt16>

  public init(_ network: PrivateNetwork) {
    address = network.address
    ports = network.ports
  }
}
