import Networking
import Primitives

@testable import Membership

/// Any bytes as a packet from the link.
func fuzzNeighbourPacket(_ bytes: [UInt8]) {
  for case let packet? in [NeighbourPacket(arp: bytes), NeighbourPacket(ipv6: bytes)] {
    let written = packet.bytes(from: [2, 0, 0, 0, 0, 1])
    let read = packet.address.count == 4 ? NeighbourPacket(arp: written) : NeighbourPacket(ipv6: written)
    promise(read == packet && packet.destination.count == 6, "a packet is written as it was read")
  }
}

/// Any bytes as the kernel's list of interfaces and addresses.
func fuzzInterfaceList(_ bytes: [UInt8]) {
  for interface in HostInterface.all(in: bytes) {
    promise([0, 6].contains(interface.hardware.count), "a hardware address is one of Ethernet")
    promise(interface.addresses.allSatisfy { $0.block.contains($0.block.address) }, "a subnet holds its address")
  }
}

/// Any bytes as a peer's VIP claims, which an election then acts on.
func fuzzVIPClaims(_ bytes: [UInt8]) {
  guard let vipClaims = try? VIPClaim.decode(bytes[...]), let local = try? NodeName("n1"), let peer = try? NodeName("n2")
  else { return }
  var election = VIPElection(address: [192, 0, 2, 100], local: local, asksLink: true, at: .zero)
  var (now, effects) = (Instant.zero, [VIPElection.Effect]())
  for vipClaim in vipClaims {
    for state in [MemberState.alive, .dead, .dead, .dead, .dead, .dead] {
      let peers = [VIPElection.Peer(name: peer, state: state, vipClaim: vipClaim)]
      election.update(.init(fitness: .ready, peers: peers, hardware: [2, 0, 0, 0, 0, 1]), at: now, into: &effects)
      promise(election.nextDeadline > now, "an election does not spin")
      now = election.nextDeadline
    }
    election.heard(.claim, from: vipClaim.hardware, at: now, into: &effects)
    var writer = ByteWriter()
    VIPClaim.encode([vipClaim, election.vipClaim], into: &writer)
    promise((try? VIPClaim.decode(writer.bytes[...])) == [vipClaim, election.vipClaim], "peers can read what a node says")
  }
}
