import Primitives
import SnapshotModel

/// What the address and port that a captured workload calls stand for. The proxy and `explain` both go by it.
public struct CapturedDestination: Sendable {
  /// With the host and port of the service, where the address is that of one of its workloads.
  public var request: TCPRequest
  /// Nil where no service has the address.
  public private(set) var declared: PortProtocol?
  /// The key of the endpoint that has the address.
  public private(set) var pinnedEndpoint: UInt64?
  /// The call goes to that endpoint whatever its health, and past the rules of its service.
  public private(set) var callsWorkload: Bool = false
  public private(set) var routesByAuthority: Bool = false
  /// The address is that of a workload that is not healthy.
  public private(set) var isInDoubt: Bool = false

  /// - Parameters:
  ///   - text: the address in canonical text.
  ///   - owner: the key of the workload that listens there, where its node was asked.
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

  /// Whether the proxy reads the requests of a client that sends some. Otherwise they pass as an opaque connection.
  public var readsRequests: Bool { routesByAuthority || declared?.isHTTP == true }
}
