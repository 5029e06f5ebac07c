import AdminProtocol
import Cluster
import Glibc
import NodeSetup
import Primitives

extension Command {
  static let backup = Command(
    "backup", .operate, scope: .cluster, operands: "FILE", summary: "write the cluster's state to a file",
    discussion: """
      The backup has every change that was acknowledged before the command began. If the node cannot confirm that with a
      quorum, the command fails and leaves the file as it was.

      It contains the configuration and its history, the addresses of services, the trusted authorities and the roles. It does
      not contain the keys of nodes, tokens and gossip, or the registry of workloads. Only its owner can read the file, which
      has a checksum. Write - for standard output.

      The values of Secrets stay encrypted with the join secret. Keep a copy of the join secret too, in another place.
      """,
    examples: ["sudo mesh-node cluster backup mesh.backup"],
    options: [.flag("local", "take this node's state without a quorum; it may lack the last changes")]
  ) { arguments in
    guard arguments.operands.count == 1 else { throw UsageError("specify the file: backup FILE") }
    try BackupCommand(arguments).run()
    return .done
  }
}

private struct BackupCommand {
  private struct Written: Codable {
    var file: String
    var bytes: Int
    var revision: UInt64
    var objects: Int
    /// The path of the join secret file; nil if this host has none.
    var joinSecretFile: String?
  }

  private let path: String
  private let client: AdminClient
  private let secretPath: String
  private let isLocal: Bool
  private let format: OutputFormat

  init(_ arguments: Arguments) throws {
    path = arguments.operands[0] == "-" ? "/dev/stdout" : arguments.operands[0]
    client = try AdminClient(arguments)
    secretPath = try ClusterFile.load(arguments).joinSecretPath
    isLocal = arguments.flag("local")
    format = try arguments.format
  }

  func run() throws {
    let bytes = try client.bytes(AdminAPI.backup, query: isLocal ? "local=true" : "")
    let backup = try write(bytes)
    if isLocal { Terminal.errorLine("warning: this is the state of node \(client.node), which may lack the last changes") }
    let hasSecret = access(secretPath, F_OK) == 0 || errno == EACCES
    if !hasSecret { Terminal.errorLine(adviceWithoutSecret) }
    let advice =
      "keep it away from the cluster's hosts, with a copy of \(secretPath): the backup's Secrets cannot be decrypted without that file"
    // If the backup is written to standard output, print nothing else there.
    if ownDescriptor(path) == STDOUT_FILENO {
      if hasSecret, isatty(STDERR_FILENO) == 1 { Terminal.errorLine(advice) }
      return
    }
    let written = Written(
      file: path, bytes: bytes.count, revision: backup.revision, objects: backup.objectCount,
      joinSecretFile: hasSecret ? secretPath : nil)
    try show(written, as: format) {
      ["wrote \($0.file): revision \($0.revision), \($0.objects) objects, \($0.bytes) bytes"] + (hasSecret ? [advice] : [])
    }
  }

  private func write(_ bytes: [UInt8]) throws -> Backup {
    do {
      let backup = try Backup(bytes: bytes)
      // A single node that lost its disk starts a new cluster, whose valid but empty backup must not replace a real one.
      if backup.revision == 0, let existingBackup, existingBackup.revision > 0 {
        throw CommandFailure(
          "node \(client.node) has never had a configuration, and \(path) holds revision \(existingBackup.revision); "
            + "nothing was written. Restore that backup, or name another file")
      }
      // Make a write beyond `ulimit -f` return an error, so that the temporary file is removed.
      signal(SIGXFSZ, SIG_IGN)
      try replaceFile(path, with: bytes, mode: 0o600)
      return backup
    } catch let error as BackupError {
      throw CommandFailure("what node \(client.node) gave is no backup: \(error)")
    } catch let error as FileError { throw CommandFailure("\(error)") }
  }

  /// The backup that would be replaced.
  private var existingBackup: Backup? {
    var status = stat()
    guard ownDescriptor(path) == nil, stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
    return try? Backup(bytes: readFile(path, bytesMax: ClusterLimits.backupBytesMax))
  }

  private var adviceWithoutSecret: String {
    let isWorkerNode = (try? client.call(AdminAPI.status))?.allow != nil
    if isWorkerNode {
      return "the Secrets of this backup open with the join secret alone: keep a copy of it from a control node"
    }
    return "warning: the Secrets of this backup open with the join secret alone, and \(secretPath) is missing; "
      + "if you have no copy, run mesh-node cluster rotate-join-secret on a control node and take another backup"
  }
}
