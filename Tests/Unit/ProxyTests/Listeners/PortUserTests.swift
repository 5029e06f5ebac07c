import Glibc
import Testing

@testable import Networking
@testable import Proxy

/// In a hardened cluster, a port that lends an identity asks for the user of its client.
@Suite struct PortUserTests {
  @Test(arguments: [false, true]) func `the kernel tells the user of a connection, and of nothing else`(readsLists: Bool) throws
  {
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let client = try Socket.connect(to: listener.address)
    let (peer, server) = (client.localAddress ?? listener.address, listener.address)
    let owners = SocketOwners(readsLists: readsLists)
    #expect(owners.owner(ofClient: peer, connectedTo: server) == geteuid())
    #expect(owners.owner(ofClient: peer, connectedTo: .ip(.loopback, port: 1)) == nil)
    // The kernel finds the listener in the place of a connection.
    #expect(owners.owner(ofClient: server, connectedTo: .ip(.loopback, port: 1)) == nil)
    _ = consume client
    _ = consume listener
  }

  @Test(arguments: [false, true]) func `the kernel tells the user of a listener`(readsLists: Bool) throws {
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let port = listener.address.port ?? 0
    let owners = SocketOwners(readsLists: readsLists)
    #expect(owners.owner(ofListenerAt: .ip(.loopback, port: port)) == geteuid())
    // A connection to the unspecified address arrives at loopback.
    #expect(owners.owner(ofListenerAt: .ip(.any, port: port)) == geteuid())
    #expect(owners.owner(ofListenerAt: .ip(.v4(0x7F00_0009), port: port)) == nil)
    _ = consume listener
  }

  @Test func `a port without known users admits nobody, and captured calls are not asked`() {
    let users = PortUsers(
      [
        "web": .init(users: [7], isCaptured: false), "open": .init(users: nil, isCaptured: false),
        "db": .init(users: [8], isCaptured: true),
      ], denied: { _ in })
    #expect(users.users(at: .outbound(workload: "web")) == [7])
    #expect(users.users(at: .sidecar(workload: "web", bind: "127.0.0.1", port: 1)) == [7])
    #expect(users.users(at: .outbound(workload: "gone")) == [])
    #expect(users.users(at: .outbound(workload: "open")) == nil)
    #expect(users.users(at: .forward(workload: "db", host: "web", port: 1)) == [8])
    #expect(users.users(at: .sidecar(workload: "db", bind: "127.0.0.1", port: 1)) == nil)
    #expect(users.users(at: .sidecar(workload: "db", bind: "unix://@db", port: 0)) == [8])
    #expect(users.users(at: .captured(workload: "db")) == nil)
  }
}
