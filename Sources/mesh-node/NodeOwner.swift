import Glibc
import Nodes

extension ClusterFile {
  /// Writes files of a stopped node. Root writes those of the package's node as its user, who could not read them otherwise.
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
