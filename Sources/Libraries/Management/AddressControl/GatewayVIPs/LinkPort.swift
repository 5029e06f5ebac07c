import Membership
import Networking

/// The ARP or neighbour discovery socket of one interface, which runs on the control loop.
final class LinkPort: EventHandler {
  struct Key: Hashable {
    let interface: UInt32
    let isV6: Bool
  }

  private let socket: NeighbourSocket
  private let isV6: Bool
  private let loop: EventLoop
  private let onReadable: () -> Void
  private var registration: Registration?
  private var groups: Set<[UInt8]> = []

  init(_ key: Key, loop: EventLoop, onReadable: @escaping () -> Void) throws(SystemError) {
    socket = try NeighbourSocket(interface: key.interface, isV6: key.isV6)
    isV6 = key.isV6
    self.loop = loop
    self.onReadable = onReadable
    registration = try loop.register(socket.descriptor, self)
  }

  func close() { if let registration = registration.take() { loop.deregister(registration) } }

  func ready(_ readiness: Readiness) { if readiness.contains(.readable) { onReadable() } }

  func send(_ packet: NeighbourPacket, from hardware: [UInt8]) throws(SystemError) {
    // Join the multicast group, since other candidates for the VIP send their probes to it.
    if isV6, groups.insert(packet.destination).inserted { socket.join(packet.destination) }
    try socket.send(packet.bytes(from: hardware), to: packet.destination)
  }

  /// Reads pending packets up to the limit for one event loop iteration, and reports whether the socket is drained.
  func receive() -> (packets: [(packet: NeighbourPacket, sender: [UInt8])], isDrained: Bool) {
    var packets: [(packet: NeighbourPacket, sender: [UInt8])] = []
    for _ in 0..<AddressLimits.packetsPerTurn {
      guard let (bytes, sender) = socket.receive() else { return (packets, true) }
      if let packet = isV6 ? NeighbourPacket(ipv6: bytes) : NeighbourPacket(arp: bytes) { packets.append((packet, sender)) }
    }
    return (packets, false)
  }
}
