import Primitives
import SnapshotModel

/// The service and endpoint behind a captured connection's original destination, for both the proxy and `explain`.
public struct CapturedDestination: Sendable {
  /// The routing input. If the address belongs to a workload, it has the host and port of that workload's service.
  public var request: TCPRequest
  /// The port's declared protocol; nil if the address belongs to no service.
  public private(set) var declared: PortProtocol?
  /// The key of the endpoint that has the address.
  public private(set) var pinnedEndpoint: UInt64?
  /// Whether the call goes to `pinnedEndpoint` regardless of its health, bypassing the service's routing rules.
  public private(set) var callsWorkload: Bool = false
  public private(set) var routesByAuthority: Bool = false
  /// The address is that of a workload that is not healthy.
  public private(set) var isInDoubt: Bool = false

  /// - Parameters:
  ///   - text: the address in canonical text.
  ///   - owner: the key of the workload that listens at the address, if its node was asked.
  public init(
    _ address: [UInt8], text: String, port: UInt16, owner: String? = nil, in names: NameTable,
    _ workloads: @autoclosure () -> WorkloadAddresses
  ) {
    request = TCPRequest(host: Array(text.utf8), port: port, address: address)
    if let endpoint = names.headlessEndpoint(at: address, port: port) {
      request.host = endpoint.host
      request.port = endpoint.servicePort
      pinnedEndpoint = endpoint.key
      callsWorkload = endpoint.isPublishedUnready
    }
    declared = TCPRouter.declaration(request, in: names.routes)
    if declared != nil { return }
    guard let match = workloads().match(text, port: port, owner: owner, in: names.routes) else {
      routesByAuthority = names.routesByAuthority(port)
      return
    }
    request.host = match.host
    request.port = match.servicePort
    declared = TCPRouter.declaration(request, in: names.routes)
    pinnedEndpoint = match.key
    callsWorkload = true
    isInDoubt = !match.isHealthy
  }

  /// Whether HTTP on this connection is parsed and routed per request, rather than forwarded as opaque TCP.
  public var readsRequests: Bool { routesByAuthority || declared?.isHTTP == true }
}
