import CLinux
import Glibc

/// Lists this host's interfaces, and adds and removes their addresses, by rtnetlink(7). For one thread.
public final class RouteSocket {
  private let descriptor: Int32
  private var sequence: UInt32 = 0

  // From linux/netlink.h, rtnetlink.h and if_addr.h.
  private static let netlinkProtocol: Int32 = 0
  private static let failure: UInt16 = 2
  private static let getLinks: UInt16 = 18
  private static let deleteAddress: UInt16 = 21
  private static let getAddresses: UInt16 = 22
  private static let acknowledge: UInt16 = 0x5
  private static let createOrReplace: UInt16 = 0x505
  private static let withoutDAD: UInt32 = 0x2
  private static let withoutRoute: UInt32 = 0x200

  public init() throws(SystemError) {
    descriptor = Netlink.openSocket(protocol: Self.netlinkProtocol)
    if descriptor < 0 { throw .last("open a netlink socket") }
  }

  deinit { close(descriptor) }

  public func interfaces() throws(SystemError) -> [HostInterface] {
    let links = try ask(Self.getLinks, Netlink.dump, [UInt8](repeating: 0, count: 16), to: "list the interfaces")
    let addresses = try ask(Self.getAddresses, Netlink.dump, [UInt8](repeating: 0, count: 8), to: "list the addresses")
    return HostInterface.all(in: links + addresses)
  }

  /// Whether this process has CAP_NET_ADMIN. It probes with the invalid interface 0, as the kernel checks privileges first.
  public var mayChangeAddresses: Bool {
    do throws(SystemError) { try remove(.loopback, from: 0) } catch { return error.code != EPERM }
    return true
  }

  /// Adds an address that the kernel removes after `life`, or renews it. It is deprecated, so that the host makes no calls from it,
  /// and skips duplicate address detection, during which it would not answer.
  public func add(_ address: IPAddress, to interface: UInt32, life: Duration) throws(SystemError) {
    // An `ifa_cacheinfo`: a preferred lifetime of 0, which deprecates the address, the valid lifetime, and two unused
    // timestamps.
    let seconds = Netlink.bytes(UInt32(0)) + Netlink.bytes(UInt32(life.components.seconds)) + Netlink.bytes(UInt64(0))
    var body = Self.body(address, interface) + Netlink.attribute(HostInterface.lifeAttribute, seconds)
    if address.isV6 {
      body += Netlink.attribute(HostInterface.flagsAttribute, Netlink.bytes(Self.withoutDAD | Self.withoutRoute))
    }
    _ = try ask(HostInterface.newAddress, Self.createOrReplace, body, to: "add \(address)")
  }

  public func remove(_ address: IPAddress, from interface: UInt32) throws(SystemError) {
    _ = try ask(Self.deleteAddress, Self.acknowledge, Self.body(address, interface), to: "remove \(address)")
  }

  /// Builds an `ifaddrmsg` for a single-host address: family, prefix length, flags, scope and interface, then the attributes.
  private static func body(_ address: IPAddress, _ interface: UInt32) -> [UInt8] {
    let bytes = address.bytes
    let head: [UInt8] = [UInt8(address.isV6 ? AF_INET6 : AF_INET), UInt8(bytes.count * 8), 0, 0] + Netlink.bytes(interface)
    return head + Netlink.attribute(HostInterface.localAttribute, bytes) + Netlink.attribute(HostInterface.peerAttribute, bytes)
  }

  /// Sends a request and returns the response messages. The kernel replies during `send`, and continues a dump in each `recv`.
  private func ask(_ type: UInt16, _ flags: UInt16, _ body: [UInt8], to operation: String) throws(SystemError) -> [UInt8] {
    sequence &+= 1
    var request = Netlink.bytes(UInt32(Netlink.headerBytes + body.count)) + Netlink.bytes(type) + Netlink.bytes(flags)
    request += Netlink.bytes(sequence) + [0, 0, 0, 0] + body
    guard send(descriptor, request, request.count, 0) == request.count else { throw .last(operation) }
    var response: [UInt8] = []
    var part = [UInt8](repeating: 0, count: Netlink.partBytesMax)
    while true {
      let count = recv(descriptor, &part, part.count, 0)
      guard count >= 0 else { throw .last(operation) }
      let messages = Netlink.messages(in: part[..<count])
      guard messages.first?.sequence == sequence else { continue }
      response += part[..<count]
      guard let end = messages.first(where: { $0.type == Self.failure || $0.type == Netlink.done }) else { continue }
      let code = end.body.count >= 4 ? Int32(bitPattern: Netlink.long(end.body)) : 0
      if code < 0 { throw SystemError(operation, code: -code) }
      return response
    }
  }
}
