import Networking
import Primitives
import Telemetry

/// What a node can run short of.
enum Resource: Hashable, Sendable {
  case connections, files, memory
  /// The connections of one remote address.
  case source(IPAddress)
}

/// On whose account the node holds something.
enum Holder: Hashable, Sendable {
  /// The clients that have no call under way.
  case waitingClients
  case service(RefusedCall.Party)

  var service: RefusedCall.Party? { if case .service(let party) = self { party } else { nil } }
}

/// What the node holds for one connection, stream or flow, and how to get it back.
struct Holding {
  enum Use {
    /// Everything is answered, and the connection is about to close.
    case spent
    /// The client has not completed its handshake or its request's head.
    case silent
    /// Between two requests.
    case idle
    /// A call whose client sends the body too slowly.
    case trickling
    case call
  }

  var holder: Holder
  var use: Use
  /// The time since it last made progress.
  var standstill: Duration
  var age: Duration = .zero
  var source: IPAddress?
  var connections: Int = 1
  var files: Int = 1
  /// The bytes that their receiver has not taken, in the node and in its sockets.
  var queuedBytes: Int = 0
  /// A stream whose server has spoken last and whose bytes are all delivered, such as a database connection in a pool.
  var isAnswered: Bool = false
  let end: () -> Void

  var isCall: Bool { use == .call || use == .trickling }

  func amount(of resource: Resource) -> Int {
    switch resource {
    case .connections: connections
    case .source(let address): source == address ? connections : 0
    case .files: files
    case .memory: queuedBytes + (isCall ? OverloadLimits.callBytes : OverloadLimits.waitingBytes)
    }
  }

  /// Whether somebody has owed it an answer, or the reading of its bytes, for a long time.
  var isStuck: Bool { isPending && standstill >= OverloadLimits.stallTime }

  private var isPending: Bool { use == .silent || (isCall && !isAnswered) }

  /// How much it counts against its holder. Calls that hang cause a shortage, even beside a larger pool of healthy connections.
  func blame(for resource: Resource) -> Int {
    let weight: Int = isStuck ? OverloadLimits.stuckWeight : isPending ? OverloadLimits.pendingWeight : 1
    return amount(of: resource) * (resource == .memory ? 1 : weight)
  }

  /// Whether it may go in any shortage, whoever has caused that.
  var isSpare: Bool { use == .spent || use == .trickling || (!isCall && standstill >= OverloadLimits.longIdle) }

  /// Whether it goes before any call does. A client that has only just connected, or that keeps calling another service than
  /// the holder, does not.
  ///
  /// - Parameter isBlocked: new clients wait to be accepted.
  func yields(to holder: Holder?, isBlocked: Bool) -> Bool {
    if isSpare || isCall { return isSpare }
    guard holder?.service != nil else { return standstill >= OverloadLimits.clientGrace }
    if self.holder == holder { return true }
    return isBlocked && standstill >= OverloadLimits.clientGrace * (use == .silent ? 1 : 2)
  }

  /// - Parameter bytes: the allowance for backlogs, which the kernel's buffers of a single slow reader may exceed.
  func backlog(chargedAtMost bytes: Int) -> Backlog? {
    guard queuedBytes > ProxyLimits.outputLowWater else { return nil }
    return Backlog(standstill: standstill, age: age, heldBytes: min(queuedBytes, bytes), drop: end)
  }
}

extension [Holding] {
  /// The first holdings that together have this amount.
  func covering(_ amount: Int, of resource: Resource) -> [Holding] {
    var missing = amount
    var taken: [Holding] = []
    for holding in self where missing > 0 && holding.amount(of: resource) > 0 {
      missing -= holding.amount(of: resource)
      taken.append(holding)
    }
    return taken
  }
}
