import Cluster
import Glibc
import NodeSetup

/// The directory beside the data directory, through which users with a grant and viewers reach the registration socket.
struct SocketDirectory {
  /// Nil if the cluster file names no viewers and no users with a grant.
  private let path: String?

  init(of node: ClusterFile.Node, in file: ClusterFile) {
    guard !file.workloadUsers.isEmpty || file.viewerGroup != nil,
      let resolved = resolvedPath(file.dataDirectory(of: node) + "/..")
    else {
      path = nil
      return
    }
    path = resolved
  }

  /// Lets all users traverse, but not list, the `.mesh` directory that `init` creates. Others are left to the administrator.
  func open() {
    var status = stat()
    guard let path, path.hasSuffix("/.mesh"), stat(path, &status) == 0, status.st_mode & 0o077 == 0 else { return }
    chmod(path, status.st_mode & 0o7777 | 0o011)
  }

  /// Names a parent directory that only its owner can traverse, with the remedy.
  var obstacle: String? {
    var rest = path ?? ""
    while let slash = rest.lastIndex(of: "/") {
      var status = stat()
      if stat(rest, &status) == 0, status.st_mode & 0o011 == 0 {
        return "workloadUsers and viewerGroup cannot reach this node: \(rest) is closed to them; open it: chmod go+x \(rest)"
      }
      rest = String(rest[..<slash])
    }
    return nil
  }
}
