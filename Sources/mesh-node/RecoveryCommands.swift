import Cluster
import Commands
import NodeSetup
import Nodes
import Primitives

/// `mesh-node cluster restore` and `recover-quorum`, which write the data directory of a stopped node.
enum RecoveryCommands {
  static func restore(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.operands.count == 1 else { throw UsageError("specify the file: restore FILE") }
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let source = try RestoreSource(arguments.operands[0], arguments)
    let restored = try file.asOwner { try NodeRecovery.restore(source, file: file, node: node) }
    try show(restored, as: arguments.format) {
      $0.lines + ["next: \(file.startCommand(of: $0.node)), then the others with empty data directories"]
    }
    return .done
  }

  static func recoverQuorum(_ arguments: Arguments) throws -> ExitStatus {
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let result = try file.asOwner { try NodeRecovery.recoverQuorum(file: file, node: node, confirmed: arguments.flag("yes")) }
    try show(result, as: arguments.format) { result in
      let voters = result.formerVoters.joined(separator: ", ")
      var lines = [
        "\(result.node): the Raft log ends at term \(result.lastTerm), index \(result.lastIndex); voters \(voters)"
      ]
      if result.lacksEntries { lines.append("its disk has lost entries: prefer another survivor") }
      lines += result.survivors.sorted { $0.key < $1.key }.map { "\($0.key) runs, and has revision \($0.value)" }
      if !result.unanswered.isEmpty {
        lines.append("no answer from \(result.unanswered.joined(separator: ", ")): changes that only they have are lost")
      }
      if let leader = result.leader { return lines + ["\(leader) leads and has a majority, so there is nothing to recover"] }
      lines.append("the recovery keeps revision \(result.revision)")
      lines += result.shutOut.map { "it shuts \($0) out, which can come back only as a new node" }
      if result.isOnlyVoter {
        lines.append("\(result.node) is the only voter now; next: \(file.startCommand(of: result.node))")
      } else {
        lines.append(
          "nothing was changed; to make it the only voter: mesh-node cluster recover-quorum --node \(result.node) --yes")
      }
      return lines
    }
    return .done
  }
}

extension RestoreSource {
  /// - Parameter name: the path of the backup's file, or `-` for standard input.
  init(_ name: String, _ arguments: Arguments) throws {
    let secret = arguments.value("former-secret")
    if let secret, !fileExists(secret) {
      throw CommandFailure(
        "--former-secret \(secret): there is no such file; it is the join secret of the cluster that was backed up")
    }
    try self.init(path: name == "-" ? "/dev/stdin" : name, formerSecret: secret)
  }
}

extension RestoreSource: RestorableBackup {
  public func restore(into file: ClusterFile) throws -> [String] {
    try NodeRecovery.restore(self, file: file, node: file.nodes[0]).lines
  }
}

extension NodeRecovery.Restored {
  var lines: [String] {
    var lines = [
      "restored revision \(revision) of cluster \(fromCluster), taken \(takenAt) by \(takenBy)",
      "\(objects) objects, \(revisions) revisions of history, \(serviceAddresses) service addresses",
    ]
    if !settings.isEmpty {
      lines.append("cluster-wide settings: " + settings.map { "\($0.key) \($0.value)" }.sorted().joined(separator: ", "))
    }
    if !unopenedSecrets.isEmpty {
      let list = unopenedSecrets.joined(separator: ", ")
      lines.append("not readable, as the join secret differs (see --former-secret); apply again: \(list)")
    }
    return lines + [
      "not restored: authorities, tokens, kubeconfigs, gossip keys, roles; make new tokens and kubeconfigs once the cluster runs"
        + "\nnot restored either: what else the hosts' cluster files had, such as the users who may run workloads; "
        + "on each host, repeat: sudo mesh-node workload grant-user"
    ]
  }
}
