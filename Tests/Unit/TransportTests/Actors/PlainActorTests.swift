import Distributed
import FoundationEssentials
import Primitives
import TestSupport
import Testing

@testable import Transport

@Resolvable protocol Greeter: DistributedActor where ActorSystem == SocketActorSystem {
  distributed func greet(_ name: String) -> String
  distributed func first<Item: Codable & Sendable>(_ items: [Item]) -> Item?
}

@Resolvable protocol Worker<Job>: DistributedActor where ActorSystem == SocketActorSystem {
  associatedtype Job: Codable & Sendable
  distributed func work(_ job: Job) -> Job
}

protocol Doubling: DistributedActor where ActorSystem == SocketActorSystem {}

extension Doubling {
  distributed func double(_ number: Int) -> Int { number * 2 }
}

extension PlainActorTests.Box where Item: Equatable {
  distributed func same(_ first: Item, _ second: Item) -> Bool { first == second }
}

private struct Hidden: Error, Codable {}

private distributed actor Recluse {
  typealias ActorSystem = SocketActorSystem
  fileprivate distributed func `say a word`() -> String { "word" }
}

@Suite(.timeLimit(.minutes(5))) struct PlainActorTests {
  enum Refusal: Error, Codable, Equatable { case tooHeavy(grams: Int) }

  distributed actor English: Greeter, Worker, Doubling {
    typealias ActorSystem = SocketActorSystem
    private var notes: [Int] = []

    distributed func greet(_ name: String) -> String { "hello, \(name), from \(RemoteCall.caller?.string ?? "here")" }
    distributed func first<Item: Codable & Sendable>(_ items: [Item]) -> Item? { items.first }
    distributed func work(_ job: Int) -> Int { job }
    distributed func work(_ job: String) -> Int { job.count }
    distributed func lift(_ grams: Int) throws { throw grams > 0 ? Refusal.tooHeavy(grams: grams) : Hidden() }
    distributed func note(_ number: Int) { notes.append(number) }
    distributed var noted: [Int] { notes }
    distributed func echo(_ data: Data) -> Data { data }

    distributed func start<List: Collection & Codable & Sendable>(_ list: List) -> List.Element?
    where List.Element: Codable & Sendable { list.first }

    distributed func countDown(_ number: Int, with other: English) async throws -> Int {
      number == 0 ? 0 : try await other.countDown(number - 1, with: self) + 1
    }
  }

  distributed actor Box<Item: Codable & Sendable> {
    typealias ActorSystem = SocketActorSystem
    private var item: Item?

    distributed func swap(_ new: Item) -> Item? { exchange(&item, with: new) }
    distributed func echo<Other: Codable & Sendable>(_ other: Other) -> Other { other }
  }

  private func withNodes(_ body: (_ client: ActorNode, _ server: ActorNode) async throws -> Void) async throws {
    let secret = "sixteen bytes or more"
    let server = try ActorNode(name: "server", address: "127.0.0.1:0", secret: secret)
    let client = try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": server.address], secret: secret)
    try await RemoteCall.with(timeout: testTimeout) { try await body(client, server) }
    for node in [client, server] { await node.stop() }
  }

  private func withEnglish(_ body: (_ remote: English, _ client: ActorNode, _ server: ActorNode) async throws -> Void)
    async throws
  {
    try await withNodes { client, server in
      let local = English(actorSystem: server.system)
      defer { withExtendedLifetime(local) {} }
      try await body(client.find(English.self, on: "server"), client, server)
    }
  }

  private func code(_ body: () async throws -> some Any) async -> MeshError.Code? {
    await #expect(throws: MeshError.self) { _ = try await body() }?.code
  }

  @Test func `functions, overloads, properties and extensions need no table`() async throws {
    try await withEnglish { remote, _, _ throws in
      #expect(try await remote.greet("you") == "hello, you, from client")
      #expect(try await [remote.work(7), remote.work("four"), remote.double(4)] == [7, 4, 8])
      #expect(try await remote.noted == [])
    }
  }

  @Test func `a private actor can be called`() async throws {
    try await withNodes { client, server throws in
      let local = Recluse(actorSystem: server.system)
      #expect(try await Recluse.resolve(id: local.id, using: client.system).`say a word`() == "word")
    }
  }

  @Test func `generic functions and generic actors work`() async throws {
    try await withEnglish { remote, client, server throws in
      #expect(try await remote.first([["a": 1]]) == ["a": 1])
      #expect(try await remote.first([Refusal.tooHeavy(grams: 1)]) == .tooHeavy(grams: 1))
      #expect(await code { try await remote.first([Hidden()]) } == .badArguments)
      let local = try await server.system.makeActor(named: "one") { Box<[String]>(actorSystem: $0) }
      let box = try await client.find(Box<[String]>.self, named: "one", on: "server")
      #expect(try await [box.swap(["a"]), local.swap([])] == [nil, ["a"]])
    }
  }

  @Test func `a protocol's stub finds and calls a conforming actor, also on its own node`() async throws {
    try await withEnglish { remote, client, server throws in
      let named = try await server.system.makeActor(named: "second") { English(actorSystem: $0) }
      defer { withExtendedLifetime(named) {} }
      for (node, caller) in [(client, "client"), (server, "here")] {
        let greeters = try await [
          node.find($Greeter.self, on: "server"), node.find($Greeter.self, named: "second", on: "server"),
          $Greeter.resolve(id: remote.id, using: node.system),
        ]
        for greeter in greeters { #expect(try await greeter.greet("you") == "hello, you, from \(caller)") }
      }
    }
  }

  @Test func `a codable error arrives as itself`() async throws {
    try await withEnglish { remote, _, _ in
      await #expect(throws: Refusal.tooHeavy(grams: 7)) { try await remote.lift(7) }
      await #expect(throws: MeshError(.internal, "Hidden")) { try await remote.lift(0) }
    }
  }

  @Test func `an actor is reentrant`() async throws {
    try await withEnglish { remote, client, _ throws in
      #expect(try await remote.countDown(600, with: English(actorSystem: client.system)) == 600)
    }
  }

  @Test func `calls start in the order in which they arrive`() async throws {
    let (near, far) = try PairedCarrier.pair()
    let local = English(actorSystem: SocketActorSystem(carrier: far))
    let remote = try English.resolve(id: local.id, using: SocketActorSystem(carrier: near))
    try await RemoteCall.with(timeout: testTimeout) { try await remote.note(0) }
    var request = try #require(near.sent.last)
    for number in 1..<5_000 {
      request.id += 1
      request.body[request.body.count - 1] = ValueTag.smallNumber | UInt8(number % 128)
      far.deliver(request)
    }
    try await eventually("all calls to run") { try await local.noted.count == 5_000 }
    #expect(try await local.noted == (0..<5_000).map { $0 % 128 })
  }

  @Test func `a call that Swift's runtime would crash on is refused`() async throws {
    try await withEnglish { remote, client, server throws in
      let local = Box<Int>(actorSystem: server.system)
      let system = client.system
      #expect(await code { try await English.resolve(id: local.id, using: system).work(1) } == .unknownTarget)
      #expect(await code { try await English.resolve(id: local.id, using: system).double(1) } == .unknownTarget)
      #expect(await code { try await $Greeter.resolve(id: local.id, using: system).greet("") } == .unknownTarget)
      #expect(await code { try await Box<String>.resolve(id: local.id, using: system).swap("") } == .badArguments)
      #expect(await code { try await Box<Int>.resolve(id: local.id, using: system).echo("") } == .invalid)
      #expect(await code { try await $Greeter.resolve(id: remote.id, using: system).first([1]) } == .invalid)
      #expect(await code { try await Box<Int>.resolve(id: local.id, using: system).same(1, 1) } == .invalid)
      #expect(await code { try await remote.start([1]) } == .invalid)
      // The compiler registers this function under the name that the stub sends only in some programs.
      let worker = try $Worker<Int>.resolve(id: remote.id, using: system)
      #expect([.invalid, .unknownTarget].contains(await code { try await worker.work(1) }))
      #expect(try await local.swap(1) == nil)
    }
  }

  @Test func `a system with a gate takes no call of an actor without a table`() async throws {
    let (near, far) = try PairedCarrier.pair()
    let local = English(actorSystem: SocketActorSystem(carrier: far) { _, _ in .inSharedMailbox })
    let remote = try English.resolve(id: local.id, using: SocketActorSystem(carrier: near))
    #expect(await code { try await remote.note(1) } == .unknownActor)
    #expect(try await local.noted == [])
  }

  @Test func `an actor with a table takes no call through a protocol`() async throws {
    try await withNodes { client, server throws in
      let library = Library(actorSystem: server.system)
      #expect(await code { try await $Greeter.resolve(id: library.id, using: client.system).greet("") } == .unknownTarget)
      #expect(try await library.noted() == [])
    }
  }

  @Test func `data travels as bytes between nodes that can read them`() async throws {
    // As an array of numbers, the two would have more values than a message may.
    let data = Data(repeating: 200, count: 499_000)
    try await withEnglish { remote, _, _ throws in
      #expect(try await remote.echo(data) == data)
      #expect(try await remote.first([[data: [Int](repeating: 0, count: 100_000)]])?.keys.first == data)
    }
  }

  @Test func `served calls are counted by actor, function and result`() async throws {
    try await withEnglish { remote, _, server throws in
      for number in 0..<3 { try await remote.note(number) }
      for grams in [0, 1, 1] { try? await remote.lift(grams) }
      let rows = server.system.servedCalls.map { "\($0.actor) \($0.function) \($0.result) \($0.count)" }
      #expect(rows == ["lift(_:) internal 1", "lift(_:) thrown 2", "note(_:) ok 3"].map { "PlainActorTests.English \($0)" })
    }
  }

  @Test(arguments: [
    ("demo.En.gen<A where A: Swift.Decodable, A: Swift.Encodable>(A) async throws -> A", "demo.En", 1),
    ("demo.Two.run<A, B where A: Swift.Hashable>(A, B) async throws -> Swift.Array<B>", "demo.Two", 2),
    ("(extension in demo):demo.NS.Pool<A where A: Swift.Hashable>.hashy() async throws -> Swift.Int", "demo.NS.Pool", 0),
    ("demo.(Priv in _8E34).(fp in _8E34)(demo.(Key in _8E34)) async throws -> ()", "demo.Priv", 0),
    ("demo.En.`a b.c`(Swift.Int) async throws -> Swift.Int", "demo.En", 0),
    ("f() async throws -> Swift.Int in Loc #1 in demo.go() async throws -> ()", "", 0),
  ])
  func `a signature is read from the demangler's text`(text: String, context: String, generics: Int) {
    let signature = FunctionSignature(demangled: "distributed thunk \(text)")
    #expect(signature.context == context)
    #expect(signature.genericParameters == generics)
  }
}
