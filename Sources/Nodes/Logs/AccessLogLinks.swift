import Glibc
import Networking
import NodeSetup

/// Creates symbolic links from the data directory to the files in `access-logs`, for log shippers that still read the paths
/// that earlier versions wrote to.
///
/// Anybody who may write configuration can choose a log's name, and the mere presence of certain files in the data directory
/// changes the node's behaviour. So only a name that looks like the name of a log gets a link.
struct AccessLogLinks: Sendable {
  static let folder: String = "access-logs"
  private static let logEndings: [String] = [".log", ".txt", ".out", ".json", ".jsonl", ".ndjson"]
  private static let ownBeginnings: [String] = [
    ".", "raft", "local.db", "node.", "admin.sock", ClusterFile.auditLogName, folder,
  ]

  let dataDirectory: String
  /// Paths that the operator has chosen for other files, which may lie in the data directory.
  let reserved: [String]

  /// Creates the link, keeping any log left by an earlier version as `NAME.old`. Returns the error, if any.
  func link(_ name: String) -> String? {
    guard isHarmless(name) else { return nil }
    let path = "\(dataDirectory)/\(name)"
    var status = stat()
    if lstat(path, &status) == 0 {
      guard status.st_mode & S_IFMT == S_IFREG, LogDestination.other(at: path) == nil, !Self.isOwnOutput(status) else {
        return nil
      }
      // Unlike `rename`, this replaces no file.
      guard Glibc.link(path, path + ".old") == 0, unlink(path) == 0 else { return Self.problem(at: path) }
    }
    return symlink("\(Self.folder)/\(name)", path) == 0 ? nil : Self.problem(at: path)
  }

  private func isHarmless(_ name: String) -> Bool {
    (name.hasPrefix("access") || Self.logEndings.contains(where: name.hasSuffix))
      && !Self.ownBeginnings.contains(where: name.hasPrefix)
      && !reserved.contains { $0.split(separator: "/").last == name[...] }
  }

  private static func isOwnOutput(_ file: stat) -> Bool {
    [STDOUT_FILENO, STDERR_FILENO].contains { FileIdentity(descriptor: $0) == FileIdentity(file) }
  }

  private static func problem(at path: String) -> String {
    "\(path) is no link to the access log: \(String(cString: strerror(errno)))"
  }
}
