import Glibc
import Networking
import Primitives

/// The process that has registered a workload.
public struct Registrar: Sendable, Hashable {
  public let process: pid_t
  let users: WorkloadUsers
  public let workload: WorkloadKey
  public let account: AccountKey

  /// Whether the peer is this registrar. The user is compared too, since the process id may have been reused.
  public func isSame(as peer: PeerCredentials) -> Bool { process == peer.process && users.registrar == peer.user }

  /// It stays the same while the application's users change, so that its xDS clients stay connected.
  public static func == (a: Registrar, b: Registrar) -> Bool {
    a.process == b.process && a.users.registrar == b.users.registrar && a.workload == b.workload && a.account == b.account
  }

  public func hash(into hasher: inout Hasher) { hasher.combine(workload) }
}

extension [Registrar] {
  /// Finds the registering process that is the peer's ancestor, or else those with the same systemd service and user. The user
  /// matters, since cron runs all jobs in one service.
  public func owning(_ peer: PeerCredentials) -> [Registrar] {
    guard !isEmpty, let caller = CallingProcess(peer) else { return [] }
    if let ancestor = ancestor(of: caller) { return [ancestor] }
    guard let service = caller.service, service != CallingProcess(id: getpid()).service else { return [] }
    return filter {
      ($0.users.registrar == peer.user || $0.users.ofApplication.contains(peer.user))
        && CallingProcess(id: $0.process).service == service
    }
  }

  /// The nearest registrar among the process and its ancestors.
  func ancestor(of caller: CallingProcess) -> Registrar? {
    for ancestor in caller.lineage {
      if let known = first(where: { $0.process == ancestor }) { return known }
    }
    return nil
  }
}
