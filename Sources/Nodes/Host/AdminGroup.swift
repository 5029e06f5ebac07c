import Cluster
import Glibc
import Networking

/// A group of the host whose members may use the admin socket, beside the node's own user and root (`adminGroup` of the cluster
/// file). The system lets nobody else connect.
struct AdminGroup {
  let name: String
  private let id: gid_t

  init(named name: String) throws(StartFailure) {
    guard let entry = getgrnam(name) else {
      throw StartFailure("adminGroup: this host has no group '\(name)'; create it: groupadd --system \(name)")
    }
    self.name = name
    id = entry.pointee.gr_gid
  }

  /// Grants the group access to a socket and lets it traverse the socket's directory, without exposing other files.
  func open(socket: String, in directory: String) throws(StartFailure) {
    for (path, mode) in [(directory, mode_t(0o710)), (socket, 0o660)] {
      guard chown(path, uid_t.max, id) == 0, chmod(path, mode) == 0 else {
        let reason = SystemError.text(errno)
        throw StartFailure(
          "adminGroup: \(path) cannot be given to the group \(name): \(reason); start the node as root, or as a member of it")
      }
    }
  }

  /// Names a parent directory that is closed to the group, with the remedy; nil without one.
  func obstacle(above directory: String) -> String? {
    guard var path = resolvedPath(directory) else { return nil }
    while let slash = path.lastIndex(of: "/"), slash != path.startIndex {
      path = String(path[..<slash])
      var status = stat()
      guard stat(path, &status) == 0 else { return nil }
      let wanted: mode_t = status.st_gid == id ? 0o010 : 0o001
      if status.st_mode & wanted == 0 {
        return "the group \(name) cannot reach the admin socket: \(path) is closed to it; open it: chmod o+x \(path)"
      }
    }
    return nil
  }
}
