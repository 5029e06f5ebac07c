import Cluster
import Glibc
import HTTPCodec
import Networking
import NodeSetup
import Primitives
import SnapshotModel

/// The `address` and `listen` of a node that joins.
struct OwnAddress {
  let address: String
  /// The host's own address, if `address` is behind NAT.
  private(set) var listen: String?

  /// The timeout for each step of querying a member. It allows a lost SYN to be resent after one second.
  private static let waitMilliseconds: Int32 = 1500
  private static let contactsAsked: Int = 3

  /// Uses a NAT address only if it leads back to this host and the queried members agree on it. Hosts behind a shared NAT
  /// therefore keep their own addresses.
  init(joining token: JoinTokenText, _ arguments: Arguments) throws {
    let port: UInt16 = MeshPorts(of: token).mesh
    listen = arguments.value("listen")
    let written: String? = arguments.value("address")
    // Nothing has to be found out if `--address` comes with `--listen`, or is an address of this host.
    if let written,
      listen != nil || ClusterFile.interfaceAddresses.contains(AddressForm.canonical(written))
        || AddressForm.isLoopback(written)
    {
      address = written
      return
    }
    let routed: Result<String, any Error> = Result { try token.sourceAddress(besides: arguments.value("second-address")) }
    // The lack of a route is an error only if no option gives an address.
    let localAddress: String = try listen ?? (try? routed.get()) ?? written ?? routed.get()
    let contacts: [IPAddress] = token.peers.prefix(Self.contactsAsked).compactMap { IPAddress($0.address) }
    let translated: IPAddress? = IPAddress(localAddress).flatMap { Self.translation(of: $0, seenBy: contacts, port: port) }
    let natAddress: String? = translated?.description
    address = written ?? natAddress ?? localAddress
    if AddressForm.canonical(address) == natAddress { listen = localAddress }
  }

  /// The address to which NAT translates `own`; nil without NAT, or if that address does not lead back to this host.
  ///
  /// Each member that is asked says where it sees the connection come from, and connects back to the mesh port there.
  /// A connection that waits at the listener therefore proves the way back.
  private static func translation(of own: IPAddress, seenBy contacts: [IPAddress], port: UInt16) -> IPAddress? {
    guard !own.isLoopback, let listener = try? Listener(on: .ip(own, port: port)) else { return nil }
    var seen: Set<IPAddress> = []
    for contact in contacts where !seen.contains(own) {
      if let answer = ask(.ip(contact, port: port), from: own) { seen.insert(answer) }
    }
    let leadsBack: Bool = seen.count == 1 && seen.first != own && isReady(listener.descriptor, for: POLLIN)
    _ = consume listener
    return leadsBack ? seen.first : nil
  }

  private static func ask(_ member: SocketAddress, from own: IPAddress) -> IPAddress? {
    guard let socket = try? Socket.connect(to: member, from: own), isReady(socket.descriptor, for: POLLOUT) else { return nil }
    _ = ProxyProtocol.header(naming: MeshPortPurpose.reflection.authority).withUnsafeBytes { socket.write($0) }
    var answer = [UInt8](repeating: 0, count: Int(INET6_ADDRSTRLEN) + 1)
    guard isReady(socket.descriptor, for: POLLIN),
      case .bytes(let count) = answer.withUnsafeMutableBytes({ socket.read(into: $0) })
    else { return nil }
    return IPAddress(String(decoding: answer.prefix(count - 1), as: UTF8.self))
  }

  private static func isReady(_ descriptor: Int32, for event: Int32) -> Bool {
    var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
    return poll(&wanted, 1, waitMilliseconds) > 0
  }
}
