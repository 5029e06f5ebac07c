/// An act that a node has refused for lack of a right. The asker gets `description`, and the audit log gets the parts.
public struct DeniedAct: Error, Hashable, Sendable, CustomStringConvertible {
  /// Counts the refusal and writes it into the audit log. From any thread; never waits.
  public typealias Report = @Sendable (DeniedAct) -> Void

  public enum Asker: Hashable, Sendable {
    /// A user of this host, as the kernel names it.
    case user(uid: UInt32)
    /// A client of the Kubernetes API, as its certificate names it.
    case kubernetesUser(String)
    /// Another node, as the certificate of its link or the signature of its row names it.
    case node(NodeName)
  }

  public let asker: Asker
  /// Completes "may not …", such as "register shop/reviews".
  public let act: String
  /// Completes "that needs …", such as "the rights of a control node".
  public let right: String
  /// The step that gets the right, or does without it.
  public let remedy: String
  /// The process of a local user, where the kernel tells it.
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
