import Cluster
import Consensus
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

@Suite struct SafeStartTests {
  /// A configuration, and a node that starts on it after some deaths.
  private struct Node {
    var state = ControlState()
    var feed = SafeFeed(nil)
    private var decoded = DecodedObjects()

    /// Makes the next revision.
    mutating func change(_ objects: [MeshObject], deleting gone: [MeshObject] = []) {
      let index = state.revision.next
      let change = ObjectTransaction(
        puts: objects.map { ObjectPut(key: RecordKey($0.key), bytes: $0.canonical) }, deletes: gone.map { RecordKey($0.key) },
        id: TransactionID(high: 0, low: index.number), epoch: .zero, author: "test")
      state.applyPending(change, at: index)
    }

    mutating func start(after deaths: [CrashRecord]) throws -> [MeshObject] {
      (feed, decoded) = (SafeFeed(SafeStart(after: deaths)), DecodedObjects())
      return try compiled()
    }

    mutating func compiled() throws -> [MeshObject] {
      switch feed.change(to: state, &decoded, secrets: SecretSeal(key: nil, cluster: try DNSLabel("test"))) {
      case .everything(let objects), .some(_, let objects): objects.map(\.object)
      }
    }
  }

  private func object(_ kind: ObjectKind, _ name: String, _ spec: String) throws -> MeshObject {
    let head = "apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: \(name), namespace: shop}"
    return try MeshObject.decode(canonical: Array("{\(head), spec: \(spec)}".utf8))
  }

  private func rule(_ name: String, host: String = "a") throws -> MeshObject {
    try object(.destinationRule, name, "{host: \(host)}")
  }

  private func deaths(_ count: Int, at revision: UInt64, in filter: String? = nil) -> [CrashRecord] {
    Array(
      repeating: CrashRecord(kind: .crash, revision: revision, previous: revision - 1, filter: filter, cause: ""), count: count)
  }

  @Test func `the objects of the revision give way to what was there before, and later changes are served`() throws {
    var node = Node()
    node.change([try rule("kept"), try rule("changed")])
    node.change([try rule("changed", host: "b"), try rule("new")])
    #expect(try node.start(after: deaths(1, at: 2)).count == 3 && node.feed.leftOut == nil)
    #expect(try node.start(after: deaths(2, at: 2)) == [try rule("changed"), try rule("kept")])
    #expect(node.feed.leftOut == ["DestinationRule shop/changed", "DestinationRule shop/new"])
    node.change([try rule("later")])
    #expect(try node.compiled().map(\.key.name) == ["changed", "kept", "later"])
    node.change([], deleting: [try rule("new")])
    #expect(try node.compiled() == [try rule("changed", host: "b"), try rule("kept"), try rule("later")])
    #expect(node.feed.leftOut == nil)
  }

  @Test func `a revision that the disk lacks is left out when it comes, and one that was mended meanwhile is served`() throws {
    var node = Node()
    node.change([try rule("kept")])
    #expect(try node.start(after: deaths(2, at: 2)).count == 1 && node.feed.leftOut == [])
    node.change([try rule("new")])
    #expect(try node.compiled() == [try rule("kept")])
    node.change([], deleting: [try rule("new")])
    #expect(try node.start(after: deaths(2, at: 2)) == [try rule("kept")] && node.feed.leftOut == nil)
  }

  @Test(arguments: [(2, 11), (3, 3), (4, 0)]) func `each further death leaves out more`(count: Int, served: Int) throws {
    var node = Node()
    for number in 1...12 { node.change([try rule("r\(number)")]) }
    #expect(try node.start(after: deaths(count, at: 12)).count == served)
  }

  @Test func `a filter is left out by itself, however old it is`() throws {
    var node = Node()
    node.change([try object(.trafficExtension, "script", "{lua: {inlineCode: return}}")])
    node.change([try rule("new")])
    #expect(try node.start(after: deaths(2, at: 2, in: "TrafficExtension shop/script")).count == 2)
    #expect(node.feed.leftOut == ["TrafficExtension shop/script"])
    node.change([try object(.trafficExtension, "script", "{lua: {inlineCode: mended()}}")])
    _ = try node.compiled()
    #expect(node.feed.leftOut == nil)
  }

  @Test(arguments: [
    (ObjectKind.authorizationPolicy, "{selector: {matchLabels: {app: a}}}", "shop", #"{"app":"a"}"#, false),
    (.requestAuthentication, "{targetRefs: [{kind: Service, group: '', name: a}]}", "shop", "targetRefs", false),
    (.peerAuthentication, "{mtls: {mode: STRICT}}", "shop", "", false),
    (.trafficExtension, "{selector: {matchLabels: {app: a}}, lua: {inlineCode: return}}", "shop", #"{"app":"a"}"#, true),
    (.sidecar, "{workloadSelector: {labels: {app: a}}, egress: [{hosts: ['./*']}]}", "shop", #"{"app":"a"}"#, true),
    (.destinationRule, "{host: a, trafficPolicy: {tls: {mode: SIMPLE}}}", "istio-system", "", true),
  ])
  func `a guard that is left out denies its calls`(
    kind: ObjectKind, spec: String, place: String, target: String, isSending: Bool
  )
    throws
  {
    var node = Node()
    node.change([try object(kind, "guard", spec)])
    let compiled = try node.start(after: deaths(2, at: 1))
    #expect(compiled.map(\.key.kind) == [.authorizationPolicy] + (isSending ? [.trafficExtension] : []))
    #expect(compiled.allSatisfy { $0.key.namespace == place })
    let denial = String(decoding: try #require(compiled.first).canonical, as: UTF8.self)
    #expect(denial.contains("DENY") && (target.isEmpty ? !denial.contains("selector") : denial.contains(target)))
  }

  @Test func `a large process has died of it only when the kernel has killed one since`() throws {
    let kills = CrashRecord.KillCount(boot: "first", count: 3)
    let written = CrashRecord(kind: .memory, revision: 2, previous: 1, filter: nil, cause: "out of memory", kills: kills)
    let record = try #require(CrashRecord(bytes: written.bytes + [0, 0]))
    #expect(record.settled(by: kills) == nil)
    #expect(record.settled(by: CrashRecord.KillCount(boot: "second", count: 4)) == nil)
    #expect(record.settled(by: CrashRecord.KillCount(boot: "first", count: 4))?.kind == .crash)
  }
}
