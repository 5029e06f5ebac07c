import Networking
import Primitives
import SnapshotModel

/// A local application whose address a client, ServiceEntry or DNS server presents as external. Calls to it still pass its
/// workload's admission.
struct AddressedApplication {
  let target: InboundTarget
  /// Whether the address is the workload's registered one. At other addresses, another program may own the port.
  let isRegistered: Bool
}

/// How a call to an `AddressedApplication` proceeds once its workload has admitted it.
final class AddressedCall {
  /// The key of the endpoint that resolved to the application; nil if the client specified the address itself.
  let endpoint: UInt64?
  let place: EndpointAddress
  let address: SocketAddress
  /// Whether the call is forwarded like normal inbound traffic: in plaintext, to the workload's registered address.
  let isUsual: Bool
  let isRegistered: Bool

  init(_ application: AddressedApplication, _ endpoint: UInt64?, _ place: EndpointAddress, to address: SocketAddress) {
    self.endpoint = endpoint
    self.place = place
    self.address = address
    isRegistered = application.isRegistered
    isUsual = application.isRegistered && place.security.isPlain
  }
}

/// Caches the kernel's view of which addresses are local. Listing interface addresses is not enough, since routes can make whole
/// networks local.
struct HostAddresses {
  private var ownership: [IPAddress: (isOwn: Bool, until: Instant)] = [:]
  /// The cached source address for calls to virtual addresses, keyed by whether it is IPv6.
  private var virtualSources: [Bool: (address: IPAddress?, until: Instant)] = [:]

  /// The address from which the kernel calls virtual addresses, unless the caller binds another.
  mutating func usualSource(toVirtual address: IPAddress, at now: Instant) -> IPAddress? {
    if let last = virtualSources[address.isV6], now < last.until { return last.address }
    let source = try? Socket.datagrams(to: .ip(address, port: 1)).localAddress?.ip
    virtualSources[address.isV6] = (source, now + ProxyLimits.hostAddressKnownFor)
    return source
  }

  /// The application of this node that a connection to this address gets to.
  mutating func application(at address: SocketAddress, in state: ServingState, now: Instant) -> AddressedApplication? {
    let found = application(at: address, among: state.inboundTargets, now: now)
    if found?.isRegistered == true { return found }
    // The node's own connections pass the packet rules, so it has to find every listener that those rules guard.
    guard let ip = address.ip?.unmapped, let port = address.port,
      found != nil || (state.localCallers != nil && contains(ip, at: now))
    else { return nil }
    let isOfOtherServer: Bool =
      found.map { state.otherPorts.isOfOtherServer(address, thanLocal: $0.target.localWorkload) } ?? false
    if found != nil, !isOfOtherServer, !ip.isLoopback { return found }
    // The listener at this address may belong to a workload that has not declared the port.
    if let owner = state.otherPorts.owner(at: address).workload.flatMap({ state.localWorkload(key: $0) }) {
      return AddressedApplication(target: state.inboundTargets.port(port, ofLocal: owner, at: ""), isRegistered: false)
    }
    if found != nil { return isOfOtherServer ? nil : found }
    guard let target = state.inboundTargets.onLoopback(port: port),
      let registered = IPAddress(state.snapshot.localWorkloads[target.localWorkload].address),
      Self.isOneProgram(at: ip, and: registered, port: port)
    else { return nil }
    return AddressedApplication(target: target, isRegistered: false)
  }

  private static func isOneProgram(at one: IPAddress, and other: IPAddress, port: UInt16) -> Bool {
    let open = ListenerTable.ofThisHost.entries(port: port) ?? []
    guard let first = ListenerTable.listeners(at: one, among: open).first else { return false }
    return ListenerTable.listeners(at: other, among: open).contains(where: first.isOfSameProgram)
  }

  @inline(__always) fileprivate mutating func application(
    at address: SocketAddress, among targets: InboundTargets, now: Instant
  )
    -> AddressedApplication?
  {
    if targets.isEmpty { return nil }
    if let target = targets.at(address) { return AddressedApplication(target: target, isRegistered: true) }
    // Most programs listen at all addresses of their host.
    guard let port = address.port, let target = targets.byPort[port], let ip = address.ip,
      contains(ip.unmapped, at: now)
    else { return nil }
    return AddressedApplication(target: target, isRegistered: false)
  }

  private mutating func contains(_ address: IPAddress, at now: Instant) -> Bool {
    if let last = ownership[address], now < last.until { return last.isOwn }
    if ownership.count >= ProxyLimits.hostAddresses { ownership.removeAll(keepingCapacity: true) }
    let isOwn = address.isBindable
    ownership[address] = (isOwn, now + ProxyLimits.hostAddressKnownFor)
    return isOwn
  }
}

/// Tells `explain` which application of this node a call to an address outside the mesh would enter.
public struct LocalApplications {
  public struct Port {
    /// An index into the snapshot's local workloads.
    public let localWorkload: Int
    public let number: UInt16
    /// The service whose policies apply; nil applies the policies of all services in front of the port.
    public let service: Int?
    public let declared: PortProtocol
  }

  private let targets: InboundTargets

  public init(_ snapshot: MeshSnapshot) { targets = InboundTargets(snapshot) }

  public func port(at address: SocketAddress) -> Port? {
    var own = HostAddresses()
    guard let target = own.application(at: address, among: targets, now: .zero)?.target else { return nil }
    return Port(
      localWorkload: target.localWorkload, number: target.port, service: target.isAmbiguous ? nil : target.service,
      declared: target.declared)
  }
}

extension IPAddress {
  /// Whether the address belongs to this host, as shown by binding a socket to it.
  public var isBindable: Bool {
    do throws(SystemError) { _ = try DatagramSocket(boundTo: .ip(self, port: 0)) } catch { return false }
    return true
  }
}
