import Glibc
import Primitives
import Synchronization

/// Finds the workload behind a connection that a program of this host has opened straight to a restricted port.
public struct LocalCallers: Sendable {
  public enum Processes: Sendable {
    /// Those of a control group, which the closure recognises by the id of the group or of one below it.
    case group(depth: Int, @Sendable (UInt64) -> Bool)
    case users(Set<uid_t>)
  }

  public struct Caller: Sendable {
    let localWorkload: Int
    let identity: SPIFFEID
    let processes: Processes

    public init(localWorkload: Int, identity: SPIFFEID, processes: Processes) {
      self.localWorkload = localWorkload
      self.identity = identity
      self.processes = processes
    }
  }

  /// The answers for control groups, since each takes a walk through the hierarchy.
  private final class Known: Sendable {
    let callers: Mutex<[UInt64: Caller?]> = Mutex([:])
  }

  private static let knownGroupsMax: Int = 4_096

  /// Children before their parents.
  private let byGroup: [(contains: @Sendable (UInt64) -> Bool, caller: Caller)]
  private let byUser: [uid_t: [Caller]]
  private let known: Known = Known()

  public init(_ callers: [Caller]) {
    var groups: [(depth: Int, contains: @Sendable (UInt64) -> Bool, caller: Caller)] = []
    var byUser: [uid_t: [Caller]] = [:]
    for caller in callers {
      switch caller.processes {
      case .group(let depth, let contains): groups.append((depth, contains, caller))
      case .users(let users): for user in users { byUser[user, default: []].append(caller) }
      }
    }
    byGroup = groups.sorted { $0.depth > $1.depth }.map { ($0.contains, $0.caller) }
    self.byUser = byUser
  }

  /// Nil for a program outside the mesh, and for a user whose workloads have different identities.
  func caller(withUser user: uid_t, controlGroup: UInt64?) -> Caller? {
    if let found = controlGroup.flatMap(caller(inGroup:)) { return found }
    guard let ofUser = byUser[user], ofUser.allSatisfy({ $0.identity == ofUser[0].identity }) else { return nil }
    return ofUser[0]
  }

  private func caller(inGroup id: UInt64) -> Caller? {
    if let answer = known.callers.withLock({ $0[id] }) { return answer }
    let found: Caller? = byGroup.first { $0.contains(id) }?.caller
    known.callers.withLock { callers in
      if callers.count >= Self.knownGroupsMax { callers.removeAll() }
      callers.updateValue(found, forKey: id)
    }
    return found
  }
}
