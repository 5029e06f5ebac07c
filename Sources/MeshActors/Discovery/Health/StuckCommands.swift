import Cluster
import Glibc
import Synchronization

/// Limits the processes that a command leaves behind while its file system hangs.
///
/// It counts process groups, because a shell dies at once while its child hangs.
enum StuckCommands {
  private struct Group {
    let id: pid_t
    /// The member that was last seen alive.
    var member: pid_t

    var exists: Bool { kill(-id, 0) == 0 }

    /// Nil if only zombies are left, which a container without an init process keeps for ever.
    var alive: Group? {
      func isAlive(_ process: pid_t) -> Bool { CallingProcess.group(ofLiving: process) == id }
      guard exists else { return nil }
      let found: pid_t? = isAlive(member) ? member : fileNames(in: "/proc").compactMap { pid_t($0) }.first(where: isAlive)
      return found.map { Group(id: id, member: $0) }
    }
  }

  private static let groups: Mutex<[[String]: [Group]]> = Mutex([:])

  static func note(killed id: pid_t, of command: [String]) {
    let group = Group(id: id, member: id)
    guard group.exists else { return }
    groups.withLock { groups in
      groups = groups.mapValues { $0.filter(\.exists) }.filter { !$0.value.isEmpty }
      groups[command, default: []].append(group)
    }
  }

  /// Whether the command may be started once more.
  static func leaveRoom(for command: [String]) -> Bool {
    guard let known = groups.withLock({ $0[command] }), known.count >= WorkloadLimits.stuckCommandsMax else { return true }
    let alive: [Group] = known.compactMap(\.alive)
    groups.withLock { groups in
      let added: [Group] = (groups[command] ?? []).filter { group in !known.contains { $0.id == group.id } }
      groups[command] = alive + added
    }
    return alive.count < WorkloadLimits.stuckCommandsMax
  }
}
