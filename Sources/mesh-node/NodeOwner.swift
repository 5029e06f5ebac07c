import FoundationEssentials
import Glibc
import Nodes

extension ClusterFile {
  /// What to do if another user has left files of the node that this one cannot use, as after one start with sudo.
  func adviceOnOwner(of node: Node) -> String? {
    let data = dataDirectory(of: node)
    let parent = String(data[..<(data.lastIndex(of: "/") ?? data.endIndex)])
    let contents = ((try? FileManager.default.subpathsOfDirectory(atPath: data)) ?? []).map { "\(data)/\($0)" }
    for path in [data] + contents + [joinSecretPath, parent] {
      var status = stat()
      guard stat(path, &status) == 0, status.st_uid != geteuid(), access(path, R_OK) != 0 else { continue }
      if path.hasPrefix(InstalledNode.stateDirectory) {
        return "This node belongs to the package. Start it with: \(Maintenance.startCommand)"
      }
      let owner = (try? HostUser("\(status.st_uid)").name) ?? "another user"
      return "\(path) belongs to \(owner). Start the node as \(owner), or take its files over: "
        + "sudo chown -R \(HostUser.current) \(contents.contains(path) ? data : path)"
    }
    return nil
  }

  /// Writes a stopped node's files. For the packaged node, root writes as the node's user, who could not read them otherwise.
  func asOwner<Value>(_ write: () throws -> Value) throws -> Value {
    guard geteuid() == 0, resolved(dataDirectory).hasPrefix("\(InstalledNode.stateDirectory)/"),
      let user = try? HostUser(InstalledNode.user)
    else { return try write() }
    let group = getegid()
    defer {
      _ = seteuid(0)
      _ = setegid(group)
    }
    guard setegid(user.group) == 0, seteuid(user.id) == 0 else {
      throw CommandFailure("cannot act as the user \(user.name): \(errorText(errno))")
    }
    return try write()
  }
}
