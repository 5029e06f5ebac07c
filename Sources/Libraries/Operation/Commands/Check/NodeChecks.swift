import AdminProtocol
import MeshObjects
import NodeSetup
import Primitives
import Problems

/// Checks of a running node, by the answers of its admin socket.
enum NodeChecks {
  private static let netAdminCapability: UInt64 = 1 << 12
  private static let netRawCapability: UInt64 = 1 << 13

  static func all(_ client: AdminClient, of node: ClusterFile.Node, ports: MeshPorts) throws -> [CheckResult] {
    let status = try client.call(AdminAPI.status)
    // To a node that is not a member, all others look dead, and the remedies for that would do harm.
    if status.problems.contains(where: { $0.code == .notAMember }) {
      return [readiness(status)] + ProblemChecks.ofNode(status)
    }
    let awaited = status.waitingFor ?? []
    let others = try client.call(AdminAPI.members, query: "unseen=true").filter {
      !$0.isLocal && $0.maintenance != true && ($0.state != MemberInfo.unseen || awaited.contains($0.name))
    }
    let peers = others.map {
      NetworkChecks.Peer(name: $0.name, address: node.peerAddress($0.address, second: $0.secondAddress))
    }
    let mask = capabilityMask(client)
    var results = [readiness(status), leader(status), version(status), mask.map(capabilities)].compactMap(\.self)
    results += gatewayVIPs(status, capabilities: mask) + replacedProcesses(status) + ReplacedProgramCheck.results
    results += ProblemChecks.ofNode(status) + guards(status) + listeners(status) + status.certificates.map(certificate)
    results +=
      membership(others, hasQuorum: status.consensus.leader != nil) + versions(of: others, comparedTo: status.version)
    return ProblemChecks.addingMesh(to: ClusterChecks.added(to: results, client, status), client, status)
      + NetworkChecks.reachability(of: peers, ports, severity: .error)
  }

  private static func readiness(_ status: NodeStatus) -> CheckResult {
    if status.ready { return .ok(.node, "node \(status.node) is ready and serves revision \(status.servedRevision)") }
    return .error(.node, "node \(status.node) is not ready", why: "it may not carry traffic", fix: "see the findings below")
  }

  private static func leader(_ status: NodeStatus) -> CheckResult {
    let voters = status.consensus.voters.joined(separator: ", ")
    let problems = status.problems
    let outage = problems.first { $0.code == .noQuorum }
    if let leader = status.consensus.leader, outage == nil { return .ok(.node, "\(leader) leads the voters \(voters)") }
    let refusal = problems.first { $0.code == .nodeRefused }
    if let awaited = status.waitingFor?.joined(separator: ", ") {
      return .error(
        .node, "the cluster has not begun", why: "its first election needs all of the voters \(voters)",
        fix: refusal == nil ? "start \(awaited); where a node runs already, look at its log" : "see the refusal below")
    }
    // The only outage problem without its own remedy is that of missing voters.
    let remedy = outage.map { $0.remedy == nil && refusal == nil ? $0.code.entry.remedy : "see the findings below" }
    return .error(
      .node, "this node reaches no leader that has a majority of the voters \(voters)", why: "nothing can be changed here",
      fix: remedy ?? "wait a few seconds for the election")
  }

  private static func version(_ status: NodeStatus) -> CheckResult? {
    guard status.version != MeshVersion.version else { return nil }
    return .warning(
      .node, "the node runs version \(status.version), this program is \(MeshVersion.version)",
      why: "an upgrade has not taken effect", fix: "mesh-node node reload")
  }

  private static func versions(of members: [MemberInfo], comparedTo own: String) -> [CheckResult] {
    let byVersion = Dictionary(grouping: members.filter { $0.state == "alive" }, by: \.version)
    return byVersion.sorted { ($0.key ?? "") < ($1.key ?? "") }.map { version, members -> CheckResult in
      let list = members.map(\.name).joined(separator: ", ")
      guard let version else {
        return .skipped(.peers, "the version of \(list) is unknown", fix: "run mesh-node version there")
      }
      if version == own { return .ok(.peers, "version \(own) also runs on \(list)") }
      return .warning(
        .peers, "version \(version) runs on \(list), and \(own) on this node",
        why: "only neighbouring versions work together", fix: "finish the upgrade on all nodes")
    }
  }

  private static func capabilityMask(_ client: AdminClient) -> UInt64? {
    guard let process = try? client.call(AdminAPI.process).process,
      let line = HostFile.lines("/proc/\(process)/status")?.first(where: { $0.hasPrefix("CapEff:") })
    else { return nil }
    return line.split(whereSeparator: \.isWhitespace).last.flatMap { UInt64($0, radix: 16) }
  }

  private static func gatewayVIPs(_ status: NodeStatus, capabilities mask: UInt64?) -> [CheckResult] {
    status.movingAddresses.compactMap { holding in
      // An obstacle reads `NODE: reason`.
      if let localObstacle = holding.obstacles.first(where: { $0.hasPrefix("\(status.node): ") }) {
        let needed = netAdminCapability | netRawCapability
        let lacksRights = status.problems.contains { $0.code == .missingPrivileges }
        let hasCapabilities: Bool = mask.map { $0 & needed == needed } == true
        let grant = hasCapabilities ? "" : "AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW and "
        let fix =
          lacksRights
          ? "run it as the package does, with \(grant)AF_PACKET among RestrictAddressFamilies" : "see: mesh-node status"
        return .warning(
          lacksRights ? .rights : .node, "\(holding.address) cannot move to \(localObstacle)",
          why: "this node does not stand in for its holder", fix: fix)
      }
      // A problem with the VIP is already reported in the node's notes.
      guard holding.holder != nil, holding.problem == nil else { return nil }
      guard holding.standby.isEmpty else {
        return .ok(.node, "\(holding.text); standby: \(holding.standby.joined(separator: ", "))")
      }
      return .warning(
        .node, "\(holding.text), and no other node can take it", why: "it fails with that host",
        fix: "run its gateway on a second host of the same link")
    }
  }

  /// A replaced process that cannot follow changes is also reported among the node's problems.
  private static func replacedProcesses(_ status: NodeStatus) -> [CheckResult] {
    let all = status.replacedProcesses
    let results: [CheckResult] = all.map { one in
      if let seconds = one.endsInSeconds {
        return .warning(.node, "\(one.words) ends within \(age(seconds))", why: "that cuts its connections")
      }
      guard one.version != status.version else { return .ok(.node, "\(one.words) serves until its last connection ends") }
      return .warning(
        .node, "\(one.words) still serves", why: "its connections lack the fixes of version \(status.version)",
        fix: "restart its clients at a time of your choice, or run: mesh-node node reload --drain 10m")
    }
    guard all.count >= Server.code.replacedProcessesMax else { return results }
    return results + [
      .warning(
        .node, "the node keeps no more than these \(all.count) replaced processes", why: "the next reload may end the oldest",
        fix: "restart the clients of that one")
    ]
  }

  private static func capabilities(_ mask: UInt64) -> CheckResult {
    if mask & netAdminCapability != 0 { return .ok(.rights, "the node has CAP_NET_ADMIN") }
    return .warning(
      .rights, "the node lacks CAP_NET_ADMIN", why: "it cannot capture the services of this host",
      fix: "run it as the package does, with AmbientCapabilities=CAP_NET_ADMIN")
  }

  private static func guards(_ status: NodeStatus) -> [CheckResult] {
    status.openGuards.map {
      CheckResult.error(
        .node, $0, why: "callers that it is meant to keep out get in", fix: "apply what replaces it, then remove it"
      ).coded(.openGuard)
    }
  }

  private static func listeners(_ status: NodeStatus) -> [CheckResult] {
    let errors = status.listeners.compactMap(\.error)
    if errors.isEmpty { return [.ok(.ports, "all listeners of the proxy are open (\(status.listeners.count))")] }
    return errors.map {
      .error(.ports, $0, why: "its clients do not reach the mesh", fix: "end the program that has the port (ss -tlpn)")
    }
  }

  private static func membership(_ members: [MemberInfo], hasQuorum: Bool) -> [CheckResult] {
    members.filter { $0.state != "alive" && $0.state != MemberInfo.unseen && $0.health?.refusal == nil }.map { member in
      let forgetting = hasQuorum ? "; when it is gone for good: mesh-node node forget \(member.name)" : ""
      return CheckResult.warning(
        .peers, "the state of \(member.name) is '\(member.shownState)'",
        why: member.state == "left" ? "its workloads get no requests" : "its workloads are called only when no others are left",
        fix: "run mesh-node check there\(forgetting)"
      ).coded(.nodeDown)
    }
  }

  private static func certificate(_ info: CertificateInfo) -> CheckResult {
    let finding = "the first \(info.kind) certificate to end is \(info.state): \(info.notAfter), \(info.name)"
    guard info.state != "valid" else { return .ok(.certificates, finding) }
    return CheckResult(
      area: .certificates, outcome: info.state == "expiring" ? .warning : .error, finding: finding,
      consequence: "peers refuse a certificate before its beginning and after its end", remedy: info.note)
  }
}
