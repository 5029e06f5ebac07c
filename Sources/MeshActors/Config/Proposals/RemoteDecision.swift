import Consensus
import Primitives

/// A change that this node decided on behalf of another node, for the audit log.
public struct RemoteDecision: Sendable {
  /// Writes a decision into the audit log without waiting.
  public typealias Report = @Sendable (RemoteDecision) -> Void

  public enum Subject: Sendable {
    case change(ConfigChange, ConfigReply)
    case command(AuditedCommand)
  }

  public let subject: Subject
  /// The node that asked, as the certificate of its link names it.
  public let node: NodeName
  /// The requesting user as claimed by that node, which cannot be verified. Empty if the node names nobody.
  public let person: String

}

extension RemoteDecision {
  init(_ change: ConfigChange, _ reply: ConfigReply, from node: NodeName) {
    let suffix = " at node \(node)"
    let person = change.author.hasSuffix(suffix) ? String(change.author.dropLast(suffix.count)) : ""
    self.init(subject: .change(change, reply), node: node, person: person)
  }
}

/// A Raft command as the audit log describes it, without its keys and certificates.
public struct AuditedCommand: Sendable {
  public let action: String
  /// The node, token or service that it is about.
  public let name: String
  public private(set) var role = ""
  /// Whether nodes propose the command by themselves all the time. Only the refusal of such a command is audited.
  private(set) var isRoutine = false

  init(_ action: String, name: String = "") {
    self.action = action
    self.name = name
  }

  init(_ command: ControlCommand) {
    switch command {
    case .noop: self.init("noop")
    case .configuration: self.init("commit-configuration")
    case .assignRole(let grant): self.init("assign-role", name: grant.holder.string)
    case .releaseRole: self.init("release-role")
    case .addTrustAnchor(let node, _): self.init("add-authority", name: node.string)
    case .removeTrustAnchor: self.init("remove-authority")
    case .allocateAddresses: self.init("allocate-addresses")
    case .freeAddresses(let hosts, _): self.init("forget-service", name: hosts.joined(separator: ", "))
    case .admitNode(let node): self.init("admit", name: node.name.string)
    case .forgetNode(let node): self.init("forget", name: node.string)
    case .createToken(let token): self.init("create-token", name: "\(token.id)")
    case .revokeToken(let id): self.init("revoke-token", name: "\(id)")
    case .joinByToken(let join): self.init("admit-by-token", name: join.node.name.string)
    case .setDesiredState(let node, let posture): self.init(Self.action(toward: posture), name: node.string)
    case .transferRole(_, let node): self.init("transfer-role", name: node.string)
    case .addGossipKey: self.init("rotate-gossip-key")
    case .identify: self.init("identify-cluster")
    case .changeSecret: self.init("rotate-join-secret")
    case .changeSettings: self.init("change-settings")
    case .changeRights(let change): self.init(change)
    }
    switch command {
    case .transferRole(let moved, _): role = moved.description
    case .noop, .releaseRole, .allocateAddresses: isRoutine = true
    // Controllers write their leases every few seconds.
    case .configuration(let change): isRoutine = change.puts.isEmpty && change.deletes.isEmpty
    default: break
    }
  }

  private init(_ change: RightsChange) {
    switch change {
    case .harden(let isHardened): self.init(isHardened ? "harden" : "undo-hardening")
    case .grant(let node, _): self.init("grant", name: node.string)
    case .recordKubeconfig(let record, _): self.init("record-kubeconfig", name: record.id)
    case .createToken(let token, _): self.init("create-token", name: "\(token.id)")
    case .expectWorkers: self.init("expect-workers")
    case .revokeKubeconfig(let id): self.init("revoke-kubeconfig", name: id)
    case .releaseNamespace(let namespace): self.init("release-namespace", name: namespace.string)
    }
  }

  private static func action(toward posture: DesiredNodeState) -> String {
    switch posture {
    case .active: "undrain"
    case .draining: "drain"
    case .leaving: "leave"
    case .gone: "shut-out"
    }
  }
}
