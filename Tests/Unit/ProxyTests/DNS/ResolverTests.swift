import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Synchronization
import TestSupport
import Testing

@testable import Proxy

/// The resolver against a name server of this test.
@Suite struct ResolverTests {
  @Test func `answers of both families come in turn and are kept for their life`() async throws {
    let server = try NameServer(["both.example": .addresses(v4: ["192.0.2.1", "192.0.2.2"], v6: ["2001:db8::1"], ttl: 60)])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    let found = await Self.ask(resolver, "both.example")
    #expect(Set(found.map(\.description)) == ["192.0.2.1", "192.0.2.2", "2001:db8::1"])
    #expect(found.count == 3 && found[0].isV6 != found[1].isV6)
    let asked = server.questions
    #expect(resolver.addresses(of: "both.example", now: EventLoop.monotonicNow()) { _ in } == found)
    #expect(server.questions == asked)
  }

  @Test func `a slow name resolves at a server that is usually quick, and no query has EDNS`() async throws {
    let server = try NameServer(["slow.example": .addresses(v4: ["192.0.2.1"], v6: [], ttl: 60)])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    for number in 0..<10 { _ = await Self.ask(resolver, "quick-\(number).example") }
    server.delayAnswers(milliseconds: 900)
    #expect(await Self.ask(resolver, "slow.example").count == 1)
    #expect(!server.hasSeenEDNS)
  }

  @Test func `a name that does not exist is not asked for again at once`() async throws {
    let server = try NameServer([:])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    #expect(await Self.ask(resolver, "nowhere.example").isEmpty)
    let asked = server.questions
    #expect(asked > 0)
    #expect(resolver.addresses(of: "nowhere.example", now: EventLoop.monotonicNow()) { _ in } == [])
    #expect(server.questions == asked)
  }

  @Test func `the last good answer serves on when newer questions fail`() async throws {
    let server = try NameServer(["gone.example": .addresses(v4: ["192.0.2.7"], v6: [], ttl: 1)])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    let good = await Self.ask(resolver, "gone.example")
    #expect(good.map(\.description) == ["192.0.2.7"])
    server.answer("gone.example", with: .failure)
    let later = EventLoop.monotonicNow() + .seconds(3600)
    #expect(resolver.addresses(of: "gone.example", now: later) { _ in } == good)
    #expect(resolver.addresses(of: "gone.example", now: later) { _ in } == good)
    #expect(resolver.addresses(of: "gone.example", now: later + .seconds(86_400)) { _ in } == nil)
  }

  @Test func `names of the hosts file and addresses need no server`() async throws {
    let server = try NameServer([:])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    #expect(resolver.addresses(of: "192.0.2.9", now: .zero) { _ in }?.map(\.description) == ["192.0.2.9"])
    #expect(await Self.ask(resolver, "localhost").contains { $0.isLoopback })
    #expect(server.questions == 0)
  }

  @Test func `watched names are asked for again when their answers are over, and others are told`() async throws {
    let server = try NameServer(["db.example": .addresses(v4: ["192.0.2.1", "192.0.2.2"], v6: [], ttl: 1)])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    let watch = NameWatch(resolver)
    let (changes, report) = AsyncStream<Void>.makeStream()
    var next = changes.makeAsyncIterator()
    watch.watch(["db.example"]) { report.yield() }
    await next.next()
    #expect(Set(watch.addresses["db.example"]?.map(\.description) ?? []) == ["192.0.2.1", "192.0.2.2"])
    server.answer("db.example", with: .addresses(v4: ["192.0.2.3"], v6: [], ttl: 1))
    await next.next()
    #expect(watch.addresses["db.example"]?.map(\.description) == ["192.0.2.3"])
    // What is not watched is forgotten.
    watch.watch([]) {}
    #expect(watch.addresses.isEmpty)
  }

  @Test func `a watched name that is gone has no addresses, and one that nobody answers for keeps its own`() async throws {
    let address = NameServer.Record.addresses(v4: ["192.0.2.1"], v6: [], ttl: 1)
    let server = try NameServer(["gone.example": address, "empty.example": address, "silent.example": address])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    let names = ["gone.example", "empty.example", "silent.example"]
    let watch = NameWatch(resolver)
    watch.watch(names) {}
    try await eventually("each name to have an address") { names.allSatisfy { watch.addresses[$0]?.count == 1 } }
    server.answer("silent.example", with: .failure)
    server.answer("gone.example", with: .denied(exists: false, seconds: 1))
    server.answer("empty.example", with: .denied(exists: true, seconds: 1))
    try await eventually("two names to have no address") {
      watch.addresses["gone.example"] == [] && watch.addresses["empty.example"] == []
    }
    let asked = server.questions(for: "silent.example")
    try await eventually("three more questions") { server.questions(for: "silent.example") > asked + 2 }
    #expect(watch.addresses["silent.example"]?.count == 1)
    // A name that comes back is found when the negative answer is over.
    server.answer("gone.example", with: address)
    try await eventually("the name to be back") { watch.addresses["gone.example"]?.count == 1 }
  }

  @Test func `one family without addresses says nothing of the other, for which no server answers`() async throws {
    let server = try NameServer(["half.example": .halfDenied])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    #expect(await Self.found(resolver, "half.example").answer.isAnswered == false)
  }

  @Test func `an answer lives as long as the shortest record on the way to it`() async throws {
    let server = try NameServer([
      "alias.example": .alias(seconds: 5, v4: "192.0.2.1", ttl: 300),
      "plain.example": .addresses(v4: ["192.0.2.1"], v6: [], ttl: 300),
      "denied.example": .denied(exists: false, seconds: 7), "long.example": .denied(exists: true, seconds: 86_400),
    ])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    resolver.refresh(every: .seconds(60))
    for (name, seconds) in [("alias.example", 5), ("plain.example", 300), ("denied.example", 7), ("long.example", 60)] {
      #expect(await Self.found(resolver, name).life == .seconds(seconds), "\(name)")
    }
  }

  @Test func `a name that is gone keeps its last addresses only for those who ask for that`() async throws {
    let server = try NameServer(["moved.example": .addresses(v4: ["192.0.2.1"], v6: [], ttl: 1)])
    let resolver = try Resolver(.listed(server.address))
    defer { resolver.stop() }
    #expect(await Self.ask(resolver, "moved.example").count == 1)
    server.answer("moved.example", with: .denied(exists: false, seconds: 60))
    _ = await Self.found(resolver, "moved.example")
    let now = EventLoop.monotonicNow()
    #expect(resolver.addresses(of: "moved.example", now: now) { _ in } == [])
    #expect(resolver.addresses(of: "moved.example", now: now, keepingLast: true) { _ in }?.count == 1)
  }

  @Test func `name servers that the host gets later are asked`() async throws {
    let server = try NameServer(["late.example": .addresses(v4: ["192.0.2.1"], v6: [], ttl: 60)])
    let path = "/tmp/mesh-resolv-\(getpid())-\(server.port)"
    defer { unlink(path) }
    // A host without a network has no file, or one without servers.
    let resolver = try Resolver(.file(path, port: server.port))
    defer { resolver.stop() }
    #expect(await Self.found(resolver, "late.example").answer.addresses.isEmpty)
    try CertificateFiles.write(Array("nameserver \(NameServer.host)\n".utf8), to: path)
    try await eventually("the name to be found") { await !Self.found(resolver, "late.example").answer.addresses.isEmpty }
  }

  private static func found(_ resolver: Resolver, _ name: String) async -> (answer: DNSAnswer, life: Duration) {
    await withCheckedContinuation { continuation in
      resolver.ask(name) { continuation.resume(returning: ($0, $1)) }
    }
  }

  @Test(arguments: [(Cluster.Discovery.dns, 2), (.logicalDNS, 1)])
  func `a name that stands for itself is called at its addresses in turn, or at the first alone`(
    discovery: Cluster.Discovery, addresses: Int
  ) async throws {
    let origin = Origin.text("here")
    // Nobody listens at the first address; a retry goes to the second, where there is a second.
    let server = try NameServer(["two.example": .addresses(v4: ["127.71.9.54", "127.0.0.1"], v6: [], ttl: 60)])
    let resolver = try Resolver(.listed(server.address))
    let order = await Self.ask(resolver, "two.example").map(\.description)
    resolver.stop()
    let place = Endpoint.Place(
      key: 4, address: "two.example", port: origin.port, workload: nil, isLocal: false, mesh: nil,
      locality: Locality(parsing: ""))
    var mesh = TestMesh(endpoints: [Endpoint(place, weight: 1, health: .healthy)])
    var cluster = mesh.cluster()
    cluster.discovery = discovery
    mesh.clusters = [cluster]
    var options = ProxyOptions()
    options.nameServers = server.address
    let (answer, _) = try await mesh.run(options) {
      TestClient(port: $0).request("GET / HTTP/1.1\r\nhost: reviews\r\n\r\n")
    }
    let reachable = addresses == 2 || order.first == "127.0.0.1"
    #expect((answer?.status == 200) == reachable)
  }

  private static func ask(_ resolver: Resolver, _ name: String) async -> [IPAddress] {
    await withCheckedContinuation { continuation in
      let known = resolver.addresses(of: name, now: EventLoop.monotonicNow()) { continuation.resume(returning: $0) }
      if let known { continuation.resume(returning: known) }
    }
  }
}
