/// One service of `mesh-node services`.
public struct ServiceInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var host: String
  public var ports: [String]
  public var address: String?
  public var endpoints: [EndpointInfo]
  /// True if neither an object nor a workload defines it any more.
  public var absent: Bool?

  public init(
    name: String, namespace: String, host: String, ports: [String], address: String? = nil, endpoints: [EndpointInfo],
    absent: Bool? = nil
  ) {
    self.name = name
    self.namespace = namespace
    self.host = host
    self.ports = ports
    self.address = address
    self.endpoints = endpoints
    self.absent = absent
  }
}

public struct EndpointInfo: Codable, Sendable, Hashable {
  public var workload: String
  public var version: String
  public var node: String
  public var address: String
  public var health: String
  public var locality: String

  public init(workload: String, version: String, node: String, address: String, health: String, locality: String) {
    self.workload = workload
    self.version = version
    self.node = node
    self.address = address
    self.health = health
    self.locality = locality
  }
}

/// One row of `mesh-node workload list`.
public struct WorkloadInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var node: String
  /// nil without a port.
  public var service: String?
  public var serviceAccount: String
  public var ports: [UInt16]
  public var health: String
  /// Why its health check fails, where the query asks for reasons.
  public var reason: String?

  public init(
    name: String, namespace: String, node: String, service: String? = nil, serviceAccount: String, ports: [UInt16],
    health: String, reason: String? = nil
  ) {
    self.name = name
    self.namespace = namespace
    self.node = node
    self.service = service
    self.serviceAccount = serviceAccount
    self.ports = ports
    self.health = health
    self.reason = reason
  }
}

/// Lines the node sends while a workload's registration lives; the registration ends with the connection.
public struct WorkloadEventLine: Codable, Sendable, Hashable {
  /// registered, starting, listening, healthy, unhealthy, withdrawn or failed.
  public var event: String
  public var workload: String
  public var node: String
  public var detail: String
  public var outboundAddress: String?
  public var outboundPort: UInt16?
  /// Whether the application's calls are captured; nil: it has to use its outbound port.
  public var isCaptured: Bool?
  /// True in a `starting` event that tells of failed health checks.
  public var isCheckFailing: Bool?
  /// In a `listening` event, what the next registration gives as `WorkloadRequest.firstOwners`.
  public var firstOwners: [UInt32]?

  public init(
    event: String, workload: String, node: String, detail: String, outboundAddress: String? = nil, outboundPort: UInt16? = nil,
    isCaptured: Bool? = nil, isCheckFailing: Bool? = nil
  ) {
    self.event = event
    self.workload = workload
    self.node = node
    self.detail = detail
    self.outboundAddress = outboundAddress
    self.outboundPort = outboundPort
    self.isCaptured = isCaptured
    self.isCheckFailing = isCheckFailing
  }
}

/// A service whose workloads have all gone, and whose name still resolves.
public struct AbsentServiceInfo: Codable, Hashable, Sendable {
  public let name: String
  public let namespace: String
  public let address: String

  public init(name: String, namespace: String, address: String) {
    self.name = name
    self.namespace = namespace
    self.address = address
  }
}

public struct ForgetServiceRequest: Codable, Sendable {
  public let name: String
  public let namespace: String

  public init(name: String, namespace: String) {
    self.name = name
    self.namespace = namespace
  }
}
