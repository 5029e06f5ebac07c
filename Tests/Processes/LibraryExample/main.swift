import Distributed
import Transport

@Resolvable public protocol Open: DistributedActor where ActorSystem == SocketActorSystem {
  distributed func open() -> Int
}

@Resolvable protocol Internal: DistributedActor where ActorSystem == SocketActorSystem {
  distributed func hidden() -> Int
}

distributed actor Both: Open, Internal {
  typealias ActorSystem = SocketActorSystem
  distributed func open() -> Int { 1 }
  distributed func hidden() -> Int { 2 }
  distributed func echo<Value: Codable & Sendable>(_ value: Value) -> Value { value }
}

let secret = "sixteen bytes or more"
let server = try ActorNode(name: "server", address: "127.0.0.1:0", secret: secret)
let client = try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": server.address], secret: secret)
let both = Both(actorSystem: server.system)
try await RemoteCall.with(timeout: .seconds(120)) {
  print("open:", try await client.find($Open.self, on: "server").open())
  print("generic:", try await client.find(Both.self, on: "server").echo(["a": 3]))
  do {
    print("internal:", try await client.find($Internal.self, on: "server").hidden())
  } catch {
    print("internal:", error)
  }
}
// The program ends without stopping its nodes.
withExtendedLifetime(both) {}
