/// An action that a node denied for lack of permission. The caller gets `description`, and the audit log the parts.
public struct DeniedAction: Error, Hashable, Sendable, CustomStringConvertible {
  /// Counts the refusal and writes it into the audit log. From any thread; never waits.
  public typealias Report = @Sendable (DeniedAction) -> Void

  public enum Asker: Hashable, Sendable {
    /// A user of this host, as the kernel names it.
    case user(uid: UInt32)
    /// A client of the Kubernetes API, as its certificate names it.
    case kubernetesUser(String)
    /// Another node, identified by its link's certificate or by the signature of its registry entry.
    case node(NodeName)
  }

  public let asker: Asker
  /// The denied action, phrased to follow "may not", such as "register shop/reviews".
  public let act: String
  /// The missing permission, phrased to follow "that needs", such as "the rights of a control node".
  public let right: String
  /// How to obtain the permission, or to avoid needing it.
  public let remedy: String
  /// The process id of a local caller, if the kernel reports it.
  public let process: Int32?

  public init(_ asker: Asker, mayNot act: String, needs right: String, remedy: String = "", process: Int32? = nil) {
    self.asker = asker
    self.act = act
    self.right = right
    self.remedy = remedy
    self.process = process
  }

  public var description: String {
    let name =
      switch asker {
      case .user(let uid): "the user with uid \(uid)"
      case .kubernetesUser(let name): "the user \(name)"
      case .node(let node): "the node \(node)"
      }
    return "\(name) may not \(act): that needs \(right)" + (remedy.isEmpty ? "" : "; \(remedy)")
  }
}
