import Consensus
import Primitives

/// The kubeconfigs that an unhardened cluster of 0.6.0 has issued without a record. Nobody can list them, so the log keeps which
/// of them have ended.
public struct UnrecordedKubeconfigs: Sendable, Equatable {
  /// Names all of them, in a command and in the log.
  public static let id: String = "kubeconfigs"
  private static let kind: MeshRecords.Kind = .kept("EndedKubeconfigs")

  private let ended: Set<String>

  public init(in control: ControlState) {
    ended = control.rights.isHardened ? [Self.id] : Set(control.auxiliary.mesh[Self.kind].keys.map(\.name))
  }

  public var areAccepted: Bool { !ended.contains(Self.id) }

  public func accepts(_ user: APIUser) -> Bool { areAccepted && !ended.contains(Self.name(of: user)) }

  /// The change that ends those with this user's name and rights, or without a user, all.
  public static func ending(of user: APIUser? = nil) -> AuxiliaryChange {
    var change = AuxiliaryChange()
    change.puts = [ObjectPut(key: kind.key(name: user.map(name) ?? id), bytes: [1])]
    return change
  }

  private static func name(of user: APIUser) -> String { Digest(of: Array(user.urn.joined(separator: "\n").utf8)).description }
}
