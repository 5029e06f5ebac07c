import Admin
import Cluster
import Glibc
import Nodes
import Primitives

/// Backup, restore, and the way out when a majority of the voters is lost.
extension Command {
  static let backup = Command(
    "backup", .operate, scope: .cluster, operands: "FILE", summary: "write the cluster's state to a file",
    discussion: """
      Any running node can provide the backup, which is consistent at one revision. It contains the configuration and its
      history, the addresses of services, the trusted authorities and the roles. It does not contain the keys of nodes, tokens
      and gossip, or the registry of workloads. Only its owner can read the file, which has a checksum. Write - for standard
      output.

      The values of Secrets stay encrypted with the join secret. Keep a copy of the join secret too, in another place.
      """,
    examples: ["sudo mesh-node backup mesh.backup"]
  ) { arguments in
    guard arguments.operands.count == 1 else { throw UsageError("specify the file: backup FILE") }
    struct Written: Codable {
      var file: String
      var bytes: Int
      var revision: UInt64
      var objects: Int
      /// nil where this host has none.
      var joinSecretFile: String?
    }
    let path = arguments.operands[0] == "-" ? "/dev/stdout" : arguments.operands[0]
    let client = try AdminClient(arguments)
    let bytes = try client.bytes(AdminAPI.backup)
    let secretPath = try ClusterFile.load(arguments).joinSecretPath
    let hasSecret = access(secretPath, F_OK) == 0 || errno == EACCES
    let advice = "keep it away from the cluster's hosts, with a copy of \(secretPath): its Secrets open with that alone"
    if !hasSecret, (try? client.call(AdminAPI.status))?.allow != nil {
      Terminal.errorLine("the Secrets of this backup open with the join secret alone: keep a copy of it from a control node")
    } else if !hasSecret {
      Terminal.errorLine(
        "warning: the Secrets of this backup open with the join secret alone, and \(secretPath) is missing; "
          + "if you have no copy, run mesh-node rotate-join-secret on a control node and take another backup")
    }
    do {
      let backup = try Backup(bytes: bytes)
      try replaceFile(path, with: bytes, mode: 0o600)
      // What goes to standard output is the backup, and nothing else.
      if ownDescriptor(path) == STDOUT_FILENO {
        if hasSecret, isatty(STDERR_FILENO) == 1 { Terminal.errorLine(advice) }
        return .done
      }
      let written = Written(
        file: path, bytes: bytes.count, revision: backup.revision, objects: backup.objectCount,
        joinSecretFile: hasSecret ? secretPath : nil)
      try show(written, as: arguments.format) {
        ["wrote \($0.file): revision \($0.revision), \($0.objects) objects, \($0.bytes) bytes"] + (hasSecret ? [advice] : [])
      }
    } catch let error as BackupError {
      throw CommandFailure("what node \(client.node) gave is no backup: \(error)")
    } catch let error as FileError { throw CommandFailure("\(error)") }
    return .done
  }

  static let restore = Command(
    "restore", .operate, scope: .node, operands: "FILE", summary: "create a new cluster from a backup",
    discussion: """
      Run it for the first node, before that node starts and while its data directory is empty. The cluster file must give the
      cluster a new name, so that no old node joins by mistake. Then start this node, and the others with empty data
      directories. Write - to read the backup from standard input.

      The configuration, its history and the addresses of services are restored. The nodes create new authorities, gossip keys
      and roles, and old tokens no longer work. With the package, use mesh-node bootstrap --restore FILE instead.
      """,
    examples: ["mesh-node restore mesh.backup"],
    options: [.value("former-secret", "FILE", "the old cluster's join secret, if the new cluster has a different one")]
  ) { arguments in
    guard arguments.operands.count == 1 else { throw UsageError("specify the file: restore FILE") }
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let source = try RestoreSource(arguments.operands[0], arguments)
    do {
      let restored = try file.asOwner { try NodeRecovery.restore(source, file: file, node: node) }
      try show(restored, as: arguments.format) {
        $0.lines + ["next: mesh-node start --node \($0.node), then the others with empty data directories"]
      }
    } catch let error as StartFailure { throw CommandFailure(error.description) }
    return .done
  }

  static let recoverQuorum = Command(
    "recover-quorum", .operate, scope: .node, summary: "recover after a majority of the voters is lost for good",
    discussion: """
      This is the last resort. Without --yes, it shows where this node's Raft log ends and changes nothing. Run it on every
      surviving voter, and choose the one with the highest term, then the highest index. With --yes, that node becomes the
      only voter. It must be stopped.

      Committed changes that this node never received are lost. Uncommitted changes that it did receive take effect.

      Afterwards, start this node and remove the lost ones with mesh-node forget. New nodes become voters automatically. Never
      start a lost voter with its old data directory, because it would continue without this node.
      """,
    examples: ["sudo mesh-node recover-quorum", "sudo mesh-node recover-quorum --yes"],
    options: [.flag("yes", "make this node the only voter")]
  ) { arguments in
    guard arguments.operands.isEmpty else { throw UsageError("specify the node with --node NAME") }
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    do {
      let result = try file.asOwner { try NodeRecovery.recoverQuorum(file: file, node: node, confirmed: arguments.flag("yes")) }
      try show(result, as: arguments.format) { result in
        let voters = result.formerVoters.joined(separator: ", ")
        var lines = [
          "\(result.node): the Raft log ends at term \(result.lastTerm), index \(result.lastIndex); voters \(voters)"
        ]
        if result.lacksEntries { lines.append("its disk has lost entries: prefer another survivor") }
        let others = result.formerVoters.filter { $0 != result.node }
        if result.isOnlyVoter {
          lines.append("\(result.node) is the only voter now; next: mesh-node start --node \(result.node)")
          lines += others.map { "then: mesh-node forget \($0); it must not start again with its old data directory" }
        } else {
          lines.append("nothing was changed; to make it the only voter: mesh-node recover-quorum --node \(result.node) --yes")
        }
        return lines
      }
    } catch let error as StartFailure { throw CommandFailure(error.description) }
    return .done
  }
}

extension RestoreSource {
  /// - Parameter name: of the backup's file, or `-`.
  init(_ name: String, _ arguments: Arguments) throws {
    let secret = arguments.value("former-secret")
    if let secret, !fileExists(secret) {
      throw CommandFailure(
        "--former-secret \(secret): there is no such file; it is the join secret of the cluster that was backed up")
    }
    do { try self.init(path: name == "-" ? "/dev/stdin" : name, formerSecret: secret) } catch {
      throw CommandFailure(error.description)
    }
  }
}

extension NodeRecovery.Restored {
  var lines: [String] {
    var lines = [
      "restored revision \(revision) of cluster \(fromCluster), taken \(takenAt) by \(takenBy)",
      "\(objects) objects, \(revisions) revisions of history, \(serviceAddresses) service addresses",
    ]
    if !unopenedSecrets.isEmpty {
      let list = unopenedSecrets.joined(separator: ", ")
      lines.append("not readable, as the join secret differs (see --former-secret); apply again: \(list)")
    }
    return lines + [
      "not restored: authorities, tokens, kubeconfigs, gossip keys, roles; make new tokens and kubeconfigs once the cluster runs"
    ]
  }
}
