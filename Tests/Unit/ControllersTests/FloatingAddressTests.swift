import Cluster
import FeatureSupport
import Membership
import MeshActors
import Primitives
import Problems
import Synchronization
import Testing
import Transport

@testable import AddressControl
@testable import MeshObjects

@Suite struct FloatingAddressTests {
  private static func ranges(_ text: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: floating-addresses, namespace: istio-system}, data: {ranges: \"\(text)\"}}"
  }

  @Test func `a node reports the allowed addresses that its host has, also after a failure`() async throws {
    let cluster = try FakeCluster()
    let host = Mutex<Set<String>>(["127.0.0.1", "10.0.0.100", "10.0.1.1"])
    let entries = Mutex<Set<String>>([])
    let fails = Mutex(true)
    let controller = FloatingAddressController(cluster: cluster) {
      host.withLock { $0 }
    } publish: { changes in
      if fails.withLock({ exchange(&$0, with: false) }) { throw MeshError(.unavailable, "the node is starting") }
      entries.withLock { entries in
        for (key, body) in changes { if body == nil { entries.remove(key.name) } else { entries.insert(key.name) } }
      }
    }
    try await running(controller) {
      try cluster.apply(Self.ranges("10.0.0.0/24"))
      try await eventually("the address is reported") { entries.withLock { $0 == ["10.0.0.100"] } }
      host.withLock { $0 = Set((1...70).map { "10.0.0.\($0)" }) }
      try await eventually("64 others are") { entries.withLock { $0.count == 64 && !$0.contains("10.0.0.100") } }
      #expect(await controller.problems().map(\.code) == [.floatingAddress])
      try cluster.apply(Self.ranges(""))
      try await eventually("none is") { entries.withLock { $0.isEmpty } }
    }
  }

  @Test func `a reload keeps the time since which the host has an address`() async throws {
    let cluster = try FakeCluster()
    let bodies = Mutex<[[UInt8]?]>([])
    let old = FloatingClaims.body(since: 7)
    try cluster.apply(Self.ranges("10.0.0.0/24"))
    try cluster.inherit([
      (RegistryKey(owner: cluster.local.name, kind: .floatingAddress, namespace: "", name: "10.0.0.100"), old)
    ])
    let controller = FloatingAddressController(cluster: cluster) {
      ["10.0.0.100"]
    } publish: { changes in
      bodies.withLock { $0 += changes.map(\.body) }
    }
    try await running(controller) { try await eventually("the address is reported") { bodies.withLock { !$0.isEmpty } } }
    #expect(bodies.withLock { $0 } == [old])
  }

  @Test(arguments: ["10.0.0.100/24", "0.0.0.0/0", "127.0.0.1", "240.240.0.1", "::/0"])
  func `a range that cannot be meant is refused`(text: String) throws {
    #expect(FloatingAddresses.obstacle(of: try #require(AddressBlock(text))) != nil)
  }

  @Test func `a worker node holds only the ranges that name it`() throws {
    var allowed = FloatingAddresses(nil)
    allowed.ranges = [FloatingAddresses.Range(try #require(AddressBlock("10.0.0.96/28")), workerNodes: ["db1"])]
    #expect([nil, "db1", "db2"].map { allowed.allows("10.0.0.100", onWorkerNode: $0) } == [true, true, false])
    #expect(!allowed.allows("10.0.0.112", onWorkerNode: nil))
  }
}
