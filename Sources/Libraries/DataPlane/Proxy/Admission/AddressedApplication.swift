import Networking
import Primitives
import SnapshotModel

/// An application of this node whose address somebody names as one outside the mesh: a client, a ServiceEntry or a name server. A call to
/// it enters its workload like every other.
struct AddressedApplication {
  let target: InboundTarget
  /// The address is the one that its workload was registered with. Elsewhere another program may have the same port.
  let isRegistered: Bool
}

/// How such a call goes on once its workload has admitted it.
final class AddressedCall {
  /// The key of the endpoint that turned out to be the application; nil: a client has named the address.
  let endpoint: UInt64?
  let place: EndpointAddress
  let address: SocketAddress
  /// The call goes on like all others to the application: in plaintext, to the workload's registered address.
  let isUsual: Bool

  init(_ application: AddressedApplication, _ endpoint: UInt64?, _ place: EndpointAddress, to address: SocketAddress) {
    self.endpoint = endpoint
    self.place = place
    self.address = address
    isUsual = application.isRegistered && place.security.isPlain
  }
}

/// Whether addresses are some of this host, as the kernel has said lately. A list of the interfaces' addresses would not do: routes make
/// whole networks local, too.
struct HostAddresses {
  private var known: [IPAddress: (isOwn: Bool, until: Instant)] = [:]
  /// By whether it is of IPv6.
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
    guard let found = application(at: address, among: state.inboundTargets, now: now) else { return nil }
    if found.isRegistered || !state.otherPorts.isOfOtherServer(address, thanLocal: found.target.localWorkload) { return found }
    // That server may be a workload too, which has not declared the port.
    guard let owner = state.otherPorts.owner(at: address).workload.flatMap({ state.localWorkload(key: $0) }) else { return nil }
    return state.inboundTargets.otherPort(found.target.port, ofLocal: owner).map {
      AddressedApplication(target: $0, isRegistered: false)
    }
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
    if let last = known[address], now < last.until { return last.isOwn }
    if known.count >= ProxyLimits.hostAddresses { known.removeAll(keepingCapacity: true) }
    let isOwn = address.isLentToPrograms
    known[address] = (isOwn, now + ProxyLimits.hostAddressKnownFor)
    return isOwn
  }
}

/// Tells `explain` which application of this node a call to an address outside the mesh would enter.
public struct LocalApplications {
  public struct Port {
    /// An index into the snapshot's local workloads.
    public let localWorkload: Int
    public let number: UInt16
    /// The service whose policies hold; nil: those of all that stand before the port.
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
  fileprivate var isLentToPrograms: Bool {
    do throws(SystemError) { _ = try DatagramSocket(boundTo: .ip(self, port: 0)) } catch { return false }
    return true
  }
}
