import Primitives

/// A distributed actor's node and name. It only identifies the actor, and grants no access.
public struct MeshActorID: Hashable, Sendable, Codable, CustomStringConvertible {
  public let node: NodeName
  public let name: String

  public init(node: NodeName, name: String) {
    self.node = node
    self.name = name
  }

  public var description: String { "\(name)@\(node)" }
}
