/// The commands that restore a backup and recover from a lost quorum.
extension Command {
  static let restore = Command(
    "restore", .operate, scope: .stoppedNode, operands: "FILE", summary: "create a new cluster from a backup",
    discussion: """
      Run it for the first node, before that node starts and while its data directory is empty. The cluster file must give the
      cluster a new name, so that no old node joins by mistake. Then start this node, and the others with empty data
      directories. Write - to read the backup from standard input.

      The configuration, its history and the addresses of services are restored. The nodes create new authorities, gossip keys
      and roles, and old tokens no longer work. With the package, use mesh-node bootstrap --restore FILE instead.
      """,
    examples: ["mesh-node cluster restore mesh.backup"],
    options: [.value("former-secret", "FILE", "the old cluster's join secret, if the new cluster has a different one")]
  ) { try Server.code.restore($0) }

  static let recoverQuorum = Command(
    "recover-quorum", .operate, scope: .stoppedNode, summary: "recover after a majority of the voters is lost for good",
    discussion: """
      This is the last resort. Stop one control node that has survived, leave the others running, and run it there. It asks
      them for their states and takes the newest. Without --yes, it shows what it would keep and changes nothing.

      With --yes, this node becomes the only voter; start it afterwards. The cluster forgets the voters that did not
      answer, and refuses their data directories. Changes that no surviving control node has are lost.
      Uncommitted changes in this node's Raft log take effect.
      """,
    examples: ["sudo mesh-node cluster recover-quorum", "sudo mesh-node cluster recover-quorum --yes"],
    options: [.flag("yes", "make this node the only voter")]
  ) { try Server.code.recoverQuorum($0) }
}
