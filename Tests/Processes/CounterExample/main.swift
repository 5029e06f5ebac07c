import Distributed
import Transport

distributed actor Counter: MeshActor {
  static let name = "counter"
  static let targets = [
    MeshTarget("add(_:)") { (counter: Counter, amount: Int) in try await counter.add(amount) }
  ]
  private var total = 0

  distributed func add(_ amount: Int) -> Int {
    total += amount
    return total
  }
}

let secret = "replace this with the output of: openssl rand -hex 32"
let words = CommandLine.arguments

if words.count == 3, words[1] == "serve" {
  let node = try ActorNode(name: "server", address: words[2], secret: secret)
  let counter = Counter(actorSystem: node.system)
  // A node does not keep its actors alive.
  defer { withExtendedLifetime(counter) {} }
  while true { try await Task.sleep(for: .seconds(60)) }
} else if words.count == 3, words[1] == "add" {
  let node = try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": words[2]], secret: secret)
  let counter = try await node.find(Counter.self, on: "server")
  print("total:", try await counter.add(2))
  await node.stop()
} else {
  print("usage: counter serve|add ADDRESS:PORT")
}
