import Cluster
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import Admin

/// Applications that can be called past the node, where a policy says that nobody may.
@Suite struct ListeningSocketTests {
  /// Two lines of a host's file, and one of a connection.
  private static let ipv4 = """
      sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
       0: 0100007F:2378 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 31337 1 0000000000000000 100 0 0 10 0
       1: 00000000:2379 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 31338 1 0000000000000000 100 0 0 10 0
       2: 0100007F:2378 0100007F:9C40 01 00000000:00000000 00:00000000 00000000  1000        0 31339 1 0000000000000000 20 4 30 10 -1

    """
  private static let ipv6 = """
      sl  local_address                         remote_address                        st
       0: 00000000000000000000000000000000:237A 00000000000000000000000000000000:0000 0A 00000000:00000000
       1: 0000000000000000FFFF00000B0200C0:237B 00000000000000000000000000000000:0000 0A 00000000:00000000

    """

  private func sockets() -> ListeningSockets {
    var sockets = ListeningSockets()
    for text in [Self.ipv4, Self.ipv6] { sockets.add(Array(text.utf8)) }
    return sockets
  }

  @Test func `the kernel's lists are read`() throws {
    let expected = try ["127.0.0.1:9080", "0.0.0.0:9081", "[::]:9082", "192.0.2.11:9083"].map { try SocketAddress(parsing: $0) }
    #expect(sockets().addresses == Set(expected))
    let listener = try Listener(on: SocketAddress(parsing: "127.0.0.1:0"))
    #expect(ListeningSockets.ofThisHost.addresses.contains(listener.address))
  }

  @Test func `an application on all addresses, or on one that is not a loopback address, is reached by others`() throws {
    let (loopback, host) = (IPAddress.loopback, try #require(IPAddress("192.0.2.11")))
    let sockets = sockets()
    #expect(sockets.reachable(loopback, port: 9080, besides: []) == nil)
    #expect(sockets.reachable(loopback, port: 9081, besides: [])?.ip == .any)
    #expect(sockets.reachable(loopback, port: 9082, besides: []) != nil)
    #expect(sockets.reachable(loopback, port: 9083, besides: []) == nil, "another program's")
    #expect(sockets.reachable(host, port: 9083, besides: [])?.ip == host)
    #expect(sockets.reachable(host, port: 9083, besides: [.ip(host, port: 9083)]) == nil, "the node's own")
    #expect(sockets.reachable(host, port: 9084, besides: []) == nil)
  }
}
