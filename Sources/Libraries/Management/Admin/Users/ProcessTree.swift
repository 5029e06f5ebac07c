import Cluster
import Glibc
import MeshActors

/// The processes of this host, as /proc lists them.
enum ProcessTree {
  /// A process's parent and effective user.
  typealias Entry = (parent: pid_t, user: uid_t)

  /// The users of the descendants of each process.
  static func users(below roots: Set<pid_t>) -> [pid_t: Set<uid_t>] {
    var parents: [pid_t: pid_t] = [:]
    for id in fileNames(in: "/proc").compactMap({ pid_t($0) }) { parents[id] = CallingProcess.parent(of: id) }
    var users: [pid_t: Set<uid_t>] = [:]
    for (id, parent) in parents {
      let ancestors = sequence(first: parent) { parents[$0] }.prefix(WorkloadLimits.lineageMax)
      guard let root = ancestors.first(where: roots.contains), let user = CallingProcess(id: id).user else { continue }
      users[root, default: []].insert(user)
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
