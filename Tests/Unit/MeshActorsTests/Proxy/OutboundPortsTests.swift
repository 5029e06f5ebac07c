import Membership
import Primitives
import Testing

@testable import MeshActors

/// An outbound port is an identity: it goes back only to who had it.
@Suite struct OutboundPortsTests {
  /// A node over its lives, with the workloads that are registered.
  private final class Node {
    private var ports: OutboundPorts
    private(set) var held: Set<UInt16> = []
    /// Where the node can listen.
    var isFree: (UInt16) -> Bool = { _ in true }

    init(saved: [UInt8]? = nil) { ports = OutboundPorts(from: 15_100, saved: saved) }

    var isNew: Bool { ports.isNew }

    /// Registers a workload in the namespace `shop`; the port it gets.
    func register(_ name: String, account: String = "default", told: UInt16? = nil) throws -> UInt16? {
      let key = WorkloadKey(namespace: try DNSLabel("shop"), name: try DNSLabel(name))
      let owner = OutboundPorts.Owner(key, serviceAccount: try DNSLabel(account))
      let port = ports.claim(for: owner, told: told, held: held, isFree: isFree)
      if let port { held.insert(port) }
      return port
    }

    func end(_ port: UInt16) { held.remove(port) }

    /// Its workloads run on, and have to register again.
    func restart() {
      ports = OutboundPorts(from: 15_100, saved: ports.bytes)
      held = []
    }
  }

  @Test func `after a restart a newcomer gets no port of those who have not come back yet`() throws {
    let node = Node()
    #expect(try node.register("web") == 15_100)
    #expect(try node.register("cart") == 15_101)
    node.restart()
    #expect(!node.isNew)
    #expect(try node.register("newcomer") == 15_102)
    #expect(try node.register("cart", told: 15_101) == 15_101)
    #expect(try node.register("web") == 15_100)
  }

  @Test func `whoever names a port of another workload, or of its name under another account, gets one of its own`() throws {
    let node = Node()
    #expect(try node.register("web", account: "web") == 15_100)
    node.restart()
    #expect(try node.register("thief", told: 15_100) == 15_101)
    #expect(try node.register("web", account: "admin", told: 15_100) == 15_102)
  }

  @Test func `without its memory the node believes what running applications were told`() throws {
    let node = Node(saved: Array("no such memory".utf8))
    #expect(node.isNew)
    #expect(try node.register("cart", told: 15_107) == 15_107)
    #expect(try node.register("web", told: 15_107) == 15_100)
  }

  @Test func `a port that another program has is left, and taken up again once it is free`() throws {
    let node = Node()
    #expect(try node.register("web") == 15_100)
    node.restart()
    node.isFree = { $0 != 15_100 }
    #expect(try node.register("web", told: 15_100) == 15_101)
    node.restart()
    node.isFree = { _ in true }
    #expect(try node.register("web", told: 15_100) == 15_100)
    node.isFree = { _ in false }
    #expect(try node.register("cart") == nil)
  }

  @Test func `when no port is left that nobody had, the longest gone loses its own`() throws {
    let node = Node()
    node.isFree = { $0 < 15_103 }
    for name in ["oldest", "old", "there"] { _ = try node.register(name) }
    node.end(15_100)
    node.end(15_101)
    // It comes back once more, so that "old" has been gone for longer.
    #expect(try node.register("oldest") == 15_100)
    node.restart()
    #expect(try node.register("newcomer") == 15_101)
  }

  @Test(arguments: 1...20) func `over any lives an application that runs keeps its port`(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    let node = Node()
    var told: [String: UInt16] = [:]
    for _ in 0..<300 {
      let name = "w\(random.below(40))"
      switch random.below(10) {
      case 0: node.restart()
      case 1...3: if let port = told.removeValue(forKey: name) { node.end(port) }
      default:
        let before = told[name]
        if let before, node.held.contains(before) { continue }
        let port = try #require(try node.register(name, told: before))
        #expect(before == nil || port == before)
        #expect(!told.contains { $0.value == port && $0.key != name }, "\(port) belongs to an application that runs")
        told[name] = port
      }
    }
  }

  @Test func `applications are told a loopback address, and the node's own leads there as well`() {
    #expect(OutboundPorts.addresses(ofNodeAt: "192.0.2.11") == ["127.0.0.1", "192.0.2.11"])
    #expect(OutboundPorts.addresses(ofNodeAt: "127.0.0.3") == ["127.0.0.3"])
  }
}
