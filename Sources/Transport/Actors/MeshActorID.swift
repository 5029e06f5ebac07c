import Distributed
import Primitives

/// Identifies a distributed actor, and grants no access.
///
/// After an actor ends, another actor can take its name. So an actor's own ID also carries a `life`, a number that identifies
/// this one instance. A reference that was passed as an argument or a result reaches that instance or fails. An ID from `find`
/// has no `life`, and refers to whichever actor currently has the name.
public struct MeshActorID: Hashable, Sendable, Codable, CustomStringConvertible {
  public let node: NodeName
  public let name: String
  /// Tells the actor from all others of its name, in any process. Never zero.
  let life: UInt64?
  /// Whether the ID arrived in an argument or a result.
  private(set) var wasReceived: Bool = false

  private enum CodingKeys: String, CodingKey { case node, name, life }

  /// The ID of whichever actor has this name.
  public init(node: NodeName, name: String) { self.init(node: node, name: name, life: nil) }

  init(node: NodeName, name: String, life: UInt64?) {
    self.node = node
    self.name = name
    self.life = life
  }

  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    node = try fields.decode(NodeName.self, forKey: .node)
    name = try fields.decode(String.self, forKey: .name)
    let life = try fields.decodeIfPresent(UInt64.self, forKey: .life)
    self.life = life == 0 ? nil : life
    wasReceived = decoder.userInfo[.actorSystemKey] != nil
  }

  /// Two lives of one name differ. An ID without a life equals each of them, because released programs compare a found reference
  /// with a passed one, also after a restart.
  public static func == (a: MeshActorID, b: MeshActorID) -> Bool {
    let mayBeOneLife = a.life == nil || b.life == nil || a.life == b.life
    return a.node == b.node && a.name == b.name && mayBeOneLife
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(node)
    hasher.combine(name)
  }

  public var description: String { "\(name)@\(node)" }
}

/// An ID as a key of the library's own tables, which must not merge an ID without a life with the lives of its name.
struct ActorKey: Hashable, Sendable {
  let node: NodeName
  let name: String
  let life: UInt64?

  init(_ id: MeshActorID) {
    node = id.node
    name = id.name
    life = id.life
  }

  var id: MeshActorID { MeshActorID(node: node, name: name, life: life) }
}
