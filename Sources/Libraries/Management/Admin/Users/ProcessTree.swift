import Cluster
import Glibc
import MeshActors

/// The processes of this host, as /proc lists them.
enum ProcessTree {
  /// A process's parent and effective user.
  typealias Entry = (parent: pid_t, user: uid_t)

  /// The users of the descendants of each process.
  static func users(below roots: Set<pid_t>) -> [pid_t: Set<uid_t>] {
    let all = entries(of: fileNames(in: "/proc").compactMap { pid_t($0) })
    var users: [pid_t: Set<uid_t>] = [:]
    for process in all.values {
      let ancestors = sequence(first: process.parent) { all[$0]?.parent }.prefix(WorkloadLimits.lineageMax)
      if let root = ancestors.first(where: roots.contains) { users[root, default: []].insert(process.user) }
    }
    return users
  }

  /// Looks up the processes, omitting those that have exited.
  static func entries(of processes: [pid_t]) -> [pid_t: Entry] {
    var found: [pid_t: Entry] = [:]
    for id in processes {
      if let parent = CallingProcess.parent(of: id), let user = CallingProcess(id: id).user { found[id] = (parent, user) }
    }
    return found
  }

}
