import Membership
import Networking
import Primitives
import Testing

@testable import ActorCluster
@testable import Cluster

struct AddressFamilyTests {
  /// IPv4, IPv6, and both in either order.
  private func stacks(_ host: Int) -> [NodeHosts] {
    let (v4, v6) = ("192.0.2.\(host)", "2001:db8::\(host)")
    return [NodeHosts(v4), NodeHosts(v6), NodeHosts(v4, second: v6), NodeHosts(v6, second: v4)]
  }

  @Test func `two nodes choose the same family whenever they have one in common`() {
    for one in stacks(1) {
      for other in stacks(2) {
        let isApart = Set(one.all.map(AddressForm.isIPv6)).isDisjoint(with: other.all.map(AddressForm.isIPv6))
        #expect((one.reached(from: other) == nil) == isApart)
        #expect(one.reached(from: other).map(AddressForm.isIPv6) == other.reached(from: one).map(AddressForm.isIPv6))
      }
    }
  }

  @Test func `metadata carries the second address, also before later fields, and none when it is cut short`() throws {
    for hosts in stacks(1) {
      var record = MemberRecord(name: try NodeName("n1"), address: NodeAddress(host: hosts.first, port: 1), incarnation: 1)
      record.metadata = hosts.metadata + [9, 1, 0]
      #expect(record.hosts == hosts)
      for length in hosts.metadata.indices {
        record.metadata = Array(hosts.metadata.prefix(length))
        #expect(record.hosts.second == nil)
      }
    }
  }

  @Test func `gossip from a second address is the member's, until it gives that address up`() throws {
    let (node, first) = (try NodeName("n2"), NodeAddress(host: "192.0.2.2", port: 1))
    let second = try SocketAddress(parsing: "[2001:db8::2]:1")
    var peers = PeerAddresses(local: NodeHosts("2001:db8::1"))
    peers.update(node, to: NodeHosts(first.host, second: "2001:db8::2"))
    #expect(peers.destination(for: first) == second && peers.member(at: second) == first)
    peers.update(node, to: NodeHosts(first.host))
    #expect(peers.destination(for: first) == nil && peers.member(at: second) != first)
  }

  @Test func `a token keeps both addresses of its contacts`() throws {
    let contacts = try (0..<4).map { index in
      let hosts = stacks(index + 1)[index]
      return Seed(name: try NodeName("n\(index)"), address: NodeAddress(host: hosts.first, port: 1), secondHost: hosts.second)
    }
    let made = JoinTokenText(
      cluster: try DNSLabel("c"), trustDomain: "c", voters: 3, ports: [1, 2, 3, 4, 5], contacts: contacts)
    var read = try JoinTokenText(parsing: made.text)
    #expect(read.contacts == contacts)
    let isKnown = read.prefer(contactAt: "[2001:DB8:0::3]:1")
    #expect(isKnown && read.contacts.first == contacts[2])
  }

  @Test func `addresses are read and written as the C library does`() {
    var random = SeededGenerator(seed: 1)
    let octets = ["0", "1", "25", "255", "199", "7", "256", "00", "01", "", "a", "1000"]
    for _ in 0..<3_000 {
      let v4 = (0..<3 + random.below(3)).map { _ in octets[random.index(below: octets.count)] }.joined(separator: ".")
      #expect(AddressForm.parse(v4) == IPAddress(v4)?.bytes, "\(v4)")
      let groups = (0..<8).map { _ in ["0", "0", "00A", "FFFF"][random.index(below: 4)] }
      // The library writes the deprecated IPv4-compatible addresses with dots.
      if groups.prefix(6).allSatisfy({ $0 == "0" }) { continue }
      let v6 = groups.joined(separator: ":")
      #expect(AddressForm.canonical(v6) == IPAddress(v6)?.description)
    }
  }
}
