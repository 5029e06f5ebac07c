import Glibc
import Networking
import Primitives
import Proxy
import Testing

@testable import MeshActors

/// Which listeners count as a workload's application.
@Suite struct ApplicationOwnersTests {
  /// Root's listeners always count, so root gives its sockets to another user.
  private static let user: uid_t = geteuid() == 0 ? 61_100 : geteuid()

  private func listen() throws -> Listener {
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let result = fchown(listener.descriptor, Self.user, gid_t.max)
    try #require(result == 0)
    return listener
  }

  @Test func `only a named user or a first owner may listen`() throws {
    let listener = try listen()
    let address = listener.address
    func stranger(named: Set<uid_t>, _ first: FirstOwners) -> Stranger? {
      ApplicationOwners(named: named, at: [address], first: first).survey().stranger
    }
    #expect(stranger(named: [Self.user], .known([])) == nil)
    #expect(stranger(named: [], .known([Self.user])) == nil)
    #expect(stranger(named: [], .present) == nil)
    #expect(stranger(named: [Self.user + 1], .known([])) == Stranger(user: Self.user, address: address))
    #expect(stranger(named: [], .known([0])) == Stranger(user: Self.user, address: address))
    _ = consume listener
  }

  @Test func `a later listener is the first owner only while one is awaited`() throws {
    let awaiting = ApplicationOwners(named: [], at: [], first: .awaited)
    let closed = ApplicationOwners(named: [], at: [], first: .present)
    let listener = try listen()
    let address = listener.address
    #expect(awaiting.firstOwners == nil && !awaiting.runs(as: Self.user))
    #expect(awaiting.owner(at: address, seen: nil) == .application(Self.user))
    #expect(closed.owner(at: address, seen: nil) == .stranger(Self.user))
    #expect(closed.strangerAtOtherAddress == Stranger(user: Self.user, address: address))
    _ = consume listener
    #expect(awaiting.found == [Self.user] && awaiting.runs(as: Self.user))
    #expect(closed.found == [] && !closed.runs(as: Self.user))
  }

  @Test func `a stranger on any port fails the health check, and is not asked`() async throws {
    let loop = try EventLoop(name: "probe")
    try loop.start()
    defer { loop.stop() }
    let listener = try listen()
    let address = listener.address
    let silent = SocketAddress.ip(.v4(0x7F00_0009), port: address.port ?? 0)
    let owners = ApplicationOwners(named: [], at: [silent, address], first: .known([]))
    let expected = Stranger(user: Self.user, address: address)
    for checked in [silent, address] {
      var probe = HealthProbe()
      let verdict = await probe.probe(checked, HealthCheck(.http(path: "/")), of: owners, on: loop)
      #expect(verdict == .unhealthy("\(expected)") && probe.stranger == expected)
    }
    var entry = pollfd(fd: listener.descriptor, events: Int16(POLLIN), revents: 0)
    #expect(poll(&entry, 1, 0) == 0)
    _ = consume listener
  }

  @Test func `a flood of failed searches stops those of its own user, until they are paid for`() {
    var debts = SearchDebts()
    debts.charge(7, .milliseconds(1), at: .zero)
    let afterOne = debts.allows(7, at: .zero)
    debts.charge(7, .milliseconds(100), at: .zero)
    let afterMany = [debts.allows(7, at: .zero), debts.allows(8, at: .zero), debts.allows(7, at: Instant.zero + .seconds(1))]
    #expect(afterOne && afterMany == [false, true, true])
  }
}
