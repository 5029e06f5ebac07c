import AdminProtocol
import Primitives
import Testing

@testable import EnvoyAPI

@Suite struct DiscoverySessionTests {
  /// Both ends of a stream.
  final class Stream: ResourceSource {
    let revision: UInt64 = 7
    let limitations: Set<String> = []
    var session: DiscoverySession
    private var resources: [ResourceType: [Resource]] = [:]
    private var nonces: [ResourceType: String] = [:]
    private var names: [ResourceType: [String]] = [:]

    init(isDelta: Bool) { session = DiscoverySession(isDelta: isDelta) }

    func all(_ type: ResourceType) -> [Resource] { resources[type] ?? [] }
    func resource(_ type: ResourceType, named name: String) -> Resource? { all(type).first { $0.name == name } }

    /// - Parameter contents: a number for each name.
    func set(_ type: ResourceType, _ contents: [String: Int]) {
      resources[type] = contents.map { name, content in
        var message = V3.Cluster()
        message.name = name
        message.connectTimeout = .seconds(content)
        return Resource(name, message, onRejection: type == .listener ? .remove : .keepOlder)
      }
      session.sourceChanged()
    }

    func subscribe(_ type: ResourceType, _ list: [String] = [], known: [String: String] = [:]) -> [String] {
      names[type] = list
      let asked: DiscoveryRequest.Names =
        session.isDelta ? .changes(subscribe: list, unsubscribe: [], known: known) : .all(list)
      session.receive(DiscoveryRequest(typeURL: type.url, names: asked))
      return responses()
    }

    func reply(_ type: ResourceType, error: String? = nil) -> [String] {
      let same: DiscoveryRequest.Names =
        session.isDelta ? .changes(subscribe: [], unsubscribe: [], known: [:]) : .all(names[type] ?? [])
      session.receive(DiscoveryRequest(typeURL: type.url, names: same, nonce: nonces[type] ?? "", error: error))
      return responses()
    }

    func synchronize(_ type: ResourceType, _ contents: [String: Int]) {
      set(type, contents)
      _ = subscribe(type, type.isListedInFull ? [] : Array(contents.keys))
      _ = reply(type)
    }

    /// Each as `CDS a b -removed`.
    func responses() -> [String] {
      let all = session.responses(from: self)
      return all.map { bytes in
        let delta = V3.DeltaDiscoveryResponse(wireValue: .bytes(bytes[...]))
        let full = V3.DiscoveryResponse(wireValue: .bytes(bytes[...]))
        guard let type = ResourceType(url: full.typeUrl) else { return "unknown" }
        nonces[type] = full.nonce
        let bodies: [V3.AnyMessage] = session.isDelta ? delta.resources.map { $0.resource } : full.resources
        let sent: [String] = bodies.map { V3.Cluster(wireValue: .bytes($0.value)).name }
        let removed: [String] = delta.removedResources.map { "-\($0)" }
        return ([type.rawValue] + sent.sorted() + removed).joined(separator: " ")
      }
    }
  }

  @Test(arguments: [false, true]) func `clusters come before their routes and go after them`(isDelta: Bool) {
    let stream = Stream(isDelta: isDelta)
    stream.synchronize(.cluster, ["old": 1])
    stream.synchronize(.routes, ["r": 1])
    stream.set(.cluster, ["new": 1])
    stream.set(.routes, ["r": 2])
    #expect(stream.responses() == [isDelta ? "CDS new" : "CDS new old"])
    #expect(stream.reply(.cluster) == ["RDS r"])
    #expect(stream.reply(.routes) == [isDelta ? "CDS -old" : "CDS new"])
    #expect(stream.reply(.cluster) == [])
    #expect(stream.session.status.map(\.state) == [.synced, .synced])
  }

  @Test(arguments: [false, true]) func `a slow client gets the latest change once`(isDelta: Bool) {
    let stream = Stream(isDelta: isDelta)
    stream.synchronize(.endpoints, ["a": 1, "b": 1])
    for content in 2...5 {
      stream.set(.endpoints, ["a": content, "b": 1])
      let expected: [String] = content == 2 ? ["EDS a"] : []
      #expect(stream.responses() == expected)
    }
    #expect(stream.reply(.endpoints) == ["EDS a"])
    #expect(stream.reply(.endpoints) == [])
  }

  @Test func `a changed cluster is followed by its endpoints`() {
    let stream = Stream(isDelta: true)
    stream.synchronize(.cluster, ["a": 1])
    stream.synchronize(.endpoints, ["a": 1])
    stream.set(.cluster, ["a": 2])
    #expect(stream.responses() == ["CDS a", "EDS a"])
  }

  @Test func `a client that reconnects gets the differences`() {
    let stream = Stream(isDelta: true)
    stream.set(.cluster, ["same": 1, "changed": 1])
    let known = ["same": stream.resource(.cluster, named: "same")?.version ?? "", "changed": "0", "gone": "0"]
    #expect(stream.subscribe(.cluster, known: known) == ["CDS changed -gone"])
  }

  @Test func `a client that reconnects keeps old clusters until it has the new routes`() {
    let stream = Stream(isDelta: true)
    stream.set(.cluster, ["new": 1])
    stream.set(.routes, ["r": 2])
    #expect(stream.subscribe(.cluster, known: ["old": "0"]) == ["CDS new"])
    #expect(stream.subscribe(.endpoints, ["old"], known: ["old": "0"]) == ["EDS"])
    #expect(stream.subscribe(.routes, ["r"], known: ["r": "0"]) == [])
    #expect(stream.reply(.cluster) == ["RDS r"])
    #expect(stream.reply(.routes) == ["CDS -old"])
  }

  @Test func `unknown names are answered at once`() {
    let stream = Stream(isDelta: true)
    #expect(stream.subscribe(.secret, ["x"]) == ["SDS -x"])
    #expect(stream.subscribe(.endpoints, ["x"]) == ["EDS x"])
  }

  @Test func `no names after names are no wildcard`() {
    let stream = Stream(isDelta: false)
    stream.set(.cluster, ["a": 1, "b": 1])
    #expect(stream.subscribe(.cluster, ["a"]) == ["CDS a"])
    #expect(stream.subscribe(.cluster, []) == [])
    stream.set(.cluster, ["a": 2])
    #expect(stream.responses() == [])
  }

  @Test func `a rejected listener is taken away until it changes`() {
    let stream = Stream(isDelta: true)
    stream.synchronize(.listener, ["inbound": 1, "other": 1])
    stream.set(.listener, ["inbound": 2, "other": 2])
    #expect(stream.responses() == ["LDS inbound other"])
    #expect(stream.reply(.listener, error: "inbound: bad") == ["LDS -inbound"])
    #expect(stream.reply(.listener) == [])
    #expect(stream.session.status.first?.error == "inbound: bad")
    stream.set(.listener, ["inbound": 3, "other": 2])
    #expect(stream.responses() == ["LDS inbound"])
    #expect(stream.reply(.listener) == [])
    #expect(stream.session.status.map(\.state) == [.synced])
  }

  @Test(arguments: [false, true]) func `damaged requests are refused or answered once`(isDelta: Bool) {
    var full = V3.DiscoveryRequest()
    full.typeUrl = ResourceType.cluster.url
    full.resourceNames = ["a", "*", "b"]
    full.errorDetail.message = "a"
    var delta = V3.DeltaDiscoveryRequest()
    delta.typeUrl = ResourceType.cluster.url
    delta.resourceNamesSubscribe = ["a", "*"]
    delta.initialResourceVersions = ["b": "1"]
    delta.node.userAgentName = "envoy"
    let stream = Stream(isDelta: isDelta)
    stream.set(.cluster, ["a": 1])
    var random = SeededGenerator(seed: 1)
    var refused = 0
    for _ in 0..<2_000 {
      var bytes = isDelta ? delta.encoded : full.encoded
      let position = Int(random.below(UInt64(bytes.count)))
      bytes[position] = UInt8(truncatingIfNeeded: random.next())
      guard let request = try? DiscoveryRequest(parsing: bytes, isDelta: isDelta) else {
        refused += 1
        continue
      }
      stream.session.receive(request)
      #expect(stream.responses().count <= 1)
      #expect(stream.responses() == [])
    }
    #expect(refused > 0 && refused < 1_000)
  }
}
