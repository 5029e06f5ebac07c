import ActorCluster
import Distributed
import Glibc
import Transport

struct RoomIsFull: Error, Codable {
  var guests: Set<String>
}

distributed actor Room {
  typealias ActorSystem = SocketActorSystem
  private var guests: Set<String> = []

  distributed func enter(_ guest: String) throws {
    guard guests.count < 2 || guests.contains(guest) else { throw RoomIsFull(guests: guests) }
    guests.insert(guest)
  }
}

func say(_ line: String) {
  let text = "[\(CommandLine.arguments[1])] \(line)\n"
  write(STDOUT_FILENO, text, text.utf8.count)
}

let words = CommandLine.arguments
guard words.count == 4 else {
  print("usage: rooms NAME ADDRESS:PORT SEED:PORT")
  exit(2)
}
let name = words[1]
let node = try await ClusterNode(name: name, address: words[2], secret: "replace this with: openssl rand -hex 32")
// A node does not keep its actors alive. This variable does.
let lobby = try await node.system.makeActor(named: "lobby") { Room(actorSystem: $0) }
try await node.join(words[3])

// A node that has restarted has another life, even if nobody saw it die.
var visited: [String: UInt64] = [:]
for await members in await node.memberUpdates() {
  say(members.map { "\($0.name) is \($0.state)" }.joined(separator: ", "))
  let others = members.filter { $0.name != name && [.alive, .suspect].contains($0.state) }
  for other in others.filter({ visited[$0.name] != $0.life }).map(\.name) {
    do {
      let room = try await node.find(Room.self, named: "lobby", on: other)
      _ = try node.system.watch(room.id) { reason in say("lost \(room.id): \(reason)") }
      try await room.enter(name)
      say("entered \(room.id)")
    } catch let full as RoomIsFull {
      say("the lobby of \(other) is full with \(full.guests.sorted())")
    } catch {
      say("cannot visit \(other): \(error)")
    }
  }
  visited = Dictionary(uniqueKeysWithValues: others.map { ($0.name, $0.life) })
}
