import AdminProtocol
import FeatureSupport
import Glibc
import Membership
import MeshActors
import Networking
import NodeSetup
import Primitives
import Proxy
import SnapshotModel

/// Tells `harden` and `check` which local users can use the identity of a workload that is not theirs.
///
/// It looks at the processes and connections of this moment, so a cluster that is not hardened pays nothing for it.
struct UserFindings {
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let localWorkloads: LocalWorkloads

  /// For each workload, gathers the users that call through its ports or run its processes, and reports those that hardening
  /// would shut out.
  func all() async -> [HardeningFinding] {
    let workloads = await localWorkloads.registrations
    let serving = await snapshots.serving
    let sidecarIngress = (serving?.snapshot.localWorkloads ?? []).flatMap(\.listeners).filter { $0.table == nil }
    let listeners = (serving?.listeners ?? []).map(\.listener).filter { listener in
      guard case .sidecar(_, let bind, let port) = listener.kind else { return true }
      return !sidecarIngress.contains { $0.bind == bind && $0.port == port }
    }
    let listenersByWorkload = Dictionary(grouping: listeners) { $0.kind.lendingWorkload }
    let sockets = ListeningSockets.ofThisHostWithUDP
    let clients = ListeningSockets.clients(of: Set(listeners.map(\.address)))
    let descendants = ProcessTree.users(below: Set(workloads.compactMap(\.process)))
    var findings = [
      HardeningFinding(
        .closes, subject: "outbound ports", reason: "every user of a host can call as its workloads by their ports")
    ]
    for workload in workloads {
      // A workload captured in the host's network has its ports protected by nftables rules.
      let outboundListeners = workload.hostCapture == nil ? listenersByWorkload["\(workload.key)@\(settings.name)"] ?? [] : []
      var seen = Set(outboundListeners.flatMap { clients?[$0.address] ?? [] })
      // Captured processes act as the workload under any user. Otherwise check child processes, which may drop privileges.
      if workload.hostCapture == nil, workload.capture == nil {
        seen.formUnion(workload.process.flatMap { descendants[$0] } ?? [])
        // For `run` without a command, find the user from the listening socket. Skip root, which may be systemd.
        if let address = IPAddress(workload.address) {
          seen.formUnion(workload.ports.flatMap { sockets.owners(at: address, port: $0.port) }.filter { $0 != 0 })
        }
      }
      findings += Self.findings(of: workload, seenUsers: seen) + administration(by: workload, sockets)
    }
    if clients != nil, SocketOwners.areTold { return findings }
    return findings + [
      HardeningFinding(
        .stops, subject: "outbound ports", reason: "the kernel does not tell the user of a connection, so all are refused",
        remedy: "sudo modprobe tcp_diag")
    ]
  }

  private static func findings(of workload: WorkloadRegistration, seenUsers: Set<uid_t>) -> [HardeningFinding] {
    let subject = "workload \(workload.key)"
    guard let admitted = workload.access.ofPorts else {
      let reason = "every user of its host can call as this workload"
      return [HardeningFinding(.remains, subject: subject, reason: reason, remedy: "replace --any-user by --allow-user NAME")]
    }
    var findings: [HardeningFinding] = []
    let others = seenUsers.subtracting(admitted).map(AuditedClient.name).sorted()
    if !others.isEmpty {
      findings.append(
        HardeningFinding(
          .stops, subject: subject,
          reason: "\(others.joined(separator: " and ")) runs its processes or calls by its ports, and is not its user",
          remedy: "restart it with: mesh-node run \(others.map { "--allow-user \($0)" }.joined(separator: " ")) …"))
    }
    if case .envoySidecar? = workload.xdsRole {
      findings.append(
        HardeningFinding(.remains, subject: subject, reason: "every user of its host can call through its Envoy sidecar"))
    }
    return findings
  }

  /// Reports a workload that was registered by a member of `adminGroup`, with the grant that would be enough for it.
  private func administration(by workload: WorkloadRegistration, _ sockets: ListeningSockets) -> [HardeningFinding] {
    let user = workload.access.registrar
    guard !workload.access.isGranted, !LocalUsers.ownsNode(user) else { return [] }
    let check = GrantCheck(of: PeerCredentials(process: 0, user: user, group: 0), on: settings)
    let grant = check.grant(
      for: workload, workload.capture != nil ? .ownNetwork : workload.hostCapture.map { _ in .host }, sockets)
    return [
      HardeningFinding(
        .remains, subject: "workload \(workload.key)",
        reason: "its user \(grant.user) administers the cluster as a member of adminGroup",
        remedy: "\(grant.command), and take \(grant.user) out of the group (SupplementaryGroups= of its unit)")
    ]
  }
}
