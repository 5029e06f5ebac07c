import Distributed
import FoundationEssentials
import Glibc
import Primitives
import Synchronization
import TestSupport
import Testing

@testable import Transport

/// An identity belongs to one life, and a call's context to one call.
@Suite(.timeLimit(.minutes(5))) struct CallContextTests {
  class Animal: Codable, @unchecked Sendable {
    var legs = 4
    init() {}
  }

  final class Dog: Animal, @unchecked Sendable {
    private enum Key: CodingKey { case name }
    override init() { super.init() }
    required init(from decoder: any Decoder) throws { try super.init(from: decoder) }
    override func encode(to encoder: any Encoder) throws {
      var fields = encoder.container(keyedBy: Key.self)
      try super.encode(to: fields.superEncoder())
    }
  }

  static let isComputing = Atomic(false)

  /// Keeps its thread until another call ends it, or the time is up.
  @concurrent static func compute() async -> Bool {
    isComputing.store(true, ordering: .relaxed)
    let deadline = ContinuousClock.now + testTimeout
    while isComputing.load(ordering: .relaxed), .now < deadline {}
    return .now < deadline
  }

  distributed actor Cart: MeshActor {
    static let name = "cart"
    static let targets = [MeshTarget("owner()") { (cart: Cart) in try await cart.owner() }]
    private let user: String

    init(user: String, actorSystem: SocketActorSystem) {
      self.actorSystem = actorSystem
      self.user = user
    }

    distributed func owner() -> String { user }
  }

  distributed actor Shop: MeshActor {
    static let name = "shop"
    static let targets = [
      MeshTarget("logIn(_:)") { (shop: Shop, user: String) in try await shop.logIn(user) },
      MeshTarget("logOut()") { (shop: Shop) in try await shop.logOut() },
      MeshTarget("owners(_:)") { (shop: Shop, carts: [Cart]) in try await shop.owners(carts) },
      MeshTarget("wait()", order: .concurrent) { (shop: Shop) in try await shop.wait() },
      MeshTarget("wake()", order: .concurrent) { (shop: Shop) in try await shop.wake() },
      MeshTarget("charge(repeatable:)") { (shop: Shop, repeatable: Bool) in try await shop.charge(repeatable: repeatable) },
      MeshTarget("timeForLaterCall()") { (shop: Shop) in try await shop.timeForLaterCall() },
      MeshTarget("size(_:)") { (shop: Shop, data: Data) in try await shop.size(data) },
      MeshTarget("compute()", order: .concurrent) { (shop: Shop) in try await shop.compute() },
      MeshTarget("pet(_:)") { (shop: Shop, dog: Dog) in try await shop.pet(dog) },
    ]
    private var cart: Cart?
    private var waiters: [CheckedContinuation<Void, Never>] = []

    distributed func logIn(_ user: String) -> Cart {
      let new = Cart(user: user, actorSystem: actorSystem)
      cart = new
      return new
    }

    distributed func logOut() { cart = nil }

    distributed func owners(_ carts: [Cart]) async -> [String?] {
      var owners: [String?] = []
      for cart in carts { owners.append(try? await cart.owner()) }
      return owners
    }

    distributed func wait() async { await withCheckedContinuation { waiters.append($0) } }
    distributed var waiting: Int { waiters.count }
    distributed func wake() { for waiter in exchange(&waiters, with: []) { waiter.resume() } }

    distributed func charge(repeatable: Bool) async throws {
      do {
        _ = try await Cart.on(NodeName("nowhere"), using: actorSystem).owner()
      } catch var error as MeshError where repeatable {
        error.retryable = true
        throw error
      }
    }

    distributed func timeForLaterCall() async -> Duration {
      let now = ContinuousClock.now
      return await Task {
        await RemoteCall.with(timeout: CallLimits.timeoutMax) { RemoteCall.outboundDeadline(now: now) - now }
      }
      .value
    }

    distributed func size(_ data: Data) -> Int { data.count }
    distributed func compute() async -> Bool { await CallContextTests.compute() }
    distributed func pet(_ dog: Dog) {}
  }

  private let near: PairedCarrier
  private let client: SocketActorSystem
  private let local: Shop
  private let shop: Shop

  init() throws {
    let (near, far) = try PairedCarrier.pair()
    self.near = near
    client = SocketActorSystem(carrier: near)
    local = Shop(actorSystem: SocketActorSystem(carrier: far))
    shop = try Shop.on(far.localNode, using: client)
  }

  private func twoCarts() async throws -> (ended: Cart, next: Cart) {
    let first = try await shop.logIn("first")
    try await shop.logOut()
    return (first, try await shop.logIn("second"))
  }

  @Test func `a reference to an ended actor does not reach the next one of its name`() async throws {
    let (ended, next) = try await twoCarts()
    #expect(ended.id.name == next.id.name)
    #expect(ended != next)
    #expect(await #expect(throws: MeshError.self) { try await ended.owner() }?.code == .unknownActor)
    #expect(try await next.owner() == "second")
    let (reasons, watcher) = AsyncStream.makeStream(of: Termination.self)
    _ = try client.watch(ended.id) { watcher.yield($0) }
    try await eventually("the watch to be answered") { client.statistics.watchesMade == 0 }
    #expect(await reasons.first { _ in true } == .absent)
  }

  @Test func `a reference by name follows the name, and equals only another one by name`() async throws {
    let byName = try Cart.on(local.id.node, using: client)
    let (ended, next) = try await twoCarts()
    #expect(try await byName.owner() == "second")
    #expect(byName != next && byName != ended)
    #expect(Set([byName, ended, next, try Cart.on(local.id.node, using: client)]).count == 3)
  }

  @Test func `a watch by name is cancelled through a passed reference`() async throws {
    let cart = try await shop.logIn("first")
    let byName = try Cart.on(local.id.node, using: client)
    try client.watch(byName.id, for: .closure(1)) { _ in }
    #expect(client.statistics.watchesMade == 1)
    client.unwatch(cart.id, for: .closure(1))
    #expect(client.statistics.watchesMade == 0)
  }

  @Test func `an ended actor decodes on its own node to a reference whose calls fail`() async throws {
    let (ended, next) = try await twoCarts()
    #expect(try await shop.owners([ended, next]) == [nil, "second"])
    try await shop.logOut()
    #expect(try await shop.owners([ended, next]) == [nil, nil])
  }

  @Test(arguments: [false, true]) func `the callback of a watch may be the last owner of an actor`(shutsDown: Bool) throws {
    weak var weakCart: Cart?
    let watch: ActorWatch
    do {
      let cart = Cart(user: "kept", actorSystem: client)
      weakCart = cart
      watch = try client.watch(shop.id) { _ in withExtendedLifetime(cart) {} }
    }
    #expect(weakCart != nil)
    if shutsDown { client.shutDown() } else { client.unwatch(watch) }
    #expect(weakCart == nil)
  }

  @Test func `calls that wait do not block the one that wakes them`() async throws {
    try await RemoteCall.with(timeout: testTimeout) {
      try await withThrowingTaskGroup { group in
        for _ in 0..<1_000 { group.addTask { try await shop.wait() } }
        try await eventually("all calls to wait") { try await local.waiting == 1_000 }
        try await shop.wake()
        try await group.waitForAll()
      }
    }
  }

  @Test(.enabled(if: sysconf(Int32(_SC_NPROCESSORS_ONLN)) > 1)) func `a call that computes outside its actor blocks no other`()
    async throws
  {
    try await RemoteCall.with(timeout: testTimeout * 2) {
      let computing = Task { try await shop.compute() }
      try await eventually("the call to compute") { () async -> Bool in Self.isComputing.load(ordering: .relaxed) }
      try await shop.wake()
      Self.isComputing.store(false, ordering: .relaxed)
      let wasEndedInTime = try await computing.value
      #expect(wasEndedInTime)
    }
  }

  @Test func `the failure of an inner call is an error of the callee, unless the function says otherwise`() async throws {
    let escaped = try await #require(throws: MeshError.self) { try await shop.charge(repeatable: false) }
    #expect(escaped.code == .internal && !escaped.retryable)
    #expect(escaped.message.contains("nowhere"))
    let chosen = try await #require(throws: MeshError.self) { try await shop.charge(repeatable: true) }
    #expect(chosen.code == .nodeUnreachable && chosen.retryable)
  }

  @Test func `a task that a function starts keeps its own timeout`() async throws {
    #expect(try await RemoteCall.with(timeout: .seconds(200)) { try await shop.timeForLaterCall() } == CallLimits.timeoutMax)
  }

  @Test func `data travels as bytes from the first call on`() async throws {
    let bytes = (0...255).map { UInt8($0) }
    #expect(try await shop.size(Data(bytes)) == 256)
    let expected = ValueWriter()
    try expected.append(bytes)
    #expect(Array(try #require(near.sent.last).body.suffix(expected.bytes.count)) == expected.bytes)
  }

  @Test func `data is also read from an array of numbers`() throws {
    let numbers = ValueWriter()
    try numbers.append(Array(0...255))
    let data = try ValueTape(numbers.bytes, from: 0, count: 1).decode(Data.self, at: 0)
    #expect(data == Data((0...255).map { UInt8($0) }))
  }

  @Test func `the refusal of superEncoder names it`() async throws {
    #expect(try await #require(throws: MeshError.self) { try await shop.pet(Dog()) }.message.contains("superEncoder"))
  }
}
