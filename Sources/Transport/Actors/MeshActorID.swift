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
  package init(node: NodeName, name: String) { self.init(node: node, name: name, life: nil) }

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

  /// An ID without a life equals none that has one, since equality with every life of a name would not be transitive.
  public static func == (a: MeshActorID, b: MeshActorID) -> Bool { a.node == b.node && a.name == b.name && a.life == b.life }

  /// Whether both IDs can reach one actor.
  func overlaps(_ other: MeshActorID) -> Bool {
    node == other.node && name == other.name && (life == nil || other.life == nil || life == other.life)
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(node)
    hasher.combine(name)
    hasher.combine(life)
  }

  public var description: String { "\(name)@\(node)" }
}
