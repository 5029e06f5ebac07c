import Networking
import Primitives
import Synchronization
import Testing

@testable import Proxy

@Suite struct RemotePortOwnersTests {
  @Test func `the last answer of a node counts while it gives none`() throws {
    let (owners, node) = (RemotePortOwners(), try NodeName("n2"))
    let (port, other) = (SocketAddress.ip(.loopback, port: 4567), SocketAddress.ip(.loopback, port: 4568))
    func owner(at address: SocketAddress, answered answer: PortOwner?) -> PortOwner? {
      let found = Mutex<PortOwner?>(nil)
      owners.use { _, _, _, then in then(answer) }
      owners.ask(about: address, of: node) { owner in found.withLock { $0 = owner } }
      return found.withLock { $0 }
    }
    let workload = PortOwner.workload("default/db@n2")
    #expect(owner(at: port, answered: workload) == workload)
    #expect(owner(at: port, answered: nil) == workload)
    #expect(owner(at: other, answered: nil) == .nobody)
    #expect(owner(at: port, answered: .nobody) == .nobody)
    #expect(owner(at: port, answered: nil) == .nobody)
  }
}
