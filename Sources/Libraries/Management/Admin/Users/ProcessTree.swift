import Glibc
import MeshActors

/// The processes of this host, as /proc lists them.
enum ProcessTree {
  /// A process's parent and effective user.
  typealias Entry = (parent: pid_t, user: uid_t)

  /// Looks up the processes, omitting those that have exited.
  static func entries(of processes: [pid_t]) -> [pid_t: Entry] {
    var found: [pid_t: Entry] = [:]
    for id in processes {
      if let parent = CallingProcess.parent(of: id), let user = CallingProcess(id: id).user { found[id] = (parent, user) }
    }
    return found
  }

}
