import FeatureSupport
import MeshActors
import MeshObjects
import Primitives
import Telemetry

extension AuditSink {
  /// Writes an audit entry, unless nothing has changed.
  ///
  /// - Parameter tellClient: adds who asked for it.
  public func note(
    _ change: ConfigChange, _ reply: ConfigReply, as event: String = "configuration",
    _ tellClient: @escaping @Sendable (inout AuditLine) -> Void
  ) {
    let changed = reply.changes.filter { ![.unchanged, .skipped].contains($0.knownAction) }
    guard reply.isAccepted, !changed.isEmpty else { return }
    let action =
      switch change.operation {
      case .apply: "apply"
      case .delete: "delete"
      case .rollBack: "rollback"
      }
    note(event) { line in
      line.add("action", action)
      line.add("revision", reply.revision)
      line.add(
        "objects",
        changed.prefix(AdminLimits.auditedObjectsMax).map {
          ["kind": $0.kind, "namespace": $0.namespace, "name": $0.name, "change": $0.action]
        })
      if changed.count > AdminLimits.auditedObjectsMax {
        line.add("more_objects", changed.count - AdminLimits.auditedObjectsMax)
      }
      tellClient(&line)
    }
  }

  /// Audits a decision made for another node. That node logs it too, but cannot tamper with this copy.
  public func note(_ decision: RemoteDecision) {
    let tellAsker: @Sendable (inout AuditLine) -> Void = { line in
      line.add(.node(decision.node))
      line.add("reported_user", decision.person)
    }
    switch decision.subject {
    case .change(let change, let reply): note(change, reply, as: "decided", tellAsker)
    case .command(let command):
      note("decided") { line in
        line.add("action", command.action)
        line.add("name", command.name)
        line.add("role", command.role)
        tellAsker(&line)
      }
    }
  }
}

extension AuditLine {
  /// Looks up the name of a user, which can take time.
  public mutating func add(_ asker: DeniedAction.Asker) {
    switch asker {
    case .user(let uid):
      add("user", AuditedClient.name(of: uid))
      add("uid", uid)
    case .kubernetesUser(let name): add("user", name)
    case .node(let node): add("from_node", node.string)
    }
  }
}
