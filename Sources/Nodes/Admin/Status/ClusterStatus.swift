import Cluster
import Consensus
import EnvoyAPI
import FoundationEssentials
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Transport

/// Members, roles, status, certificates: what a node knows of its cluster and itself.
extension AdminRoutes {
  private var view: ClusterView { node.cluster.view }

  func members() async -> [MemberInfo] {
    let view = view
    let now = EventLoop.monotonicNow()
    let served = Dictionary(view.registry.nodes.map { ($0.owner, $0.row.revisionServed) }) { first, _ in first }
    let workloads = Dictionary(grouping: view.registry.workloads(live: []), by: \.owner)
    // A node that left for good is no longer a member; one that only stopped is shown as left.
    let staying = view.members.filter { $0.state != .left || view.control.posture(of: $0.name) != .leaving }
    return staying.map { member in
      MemberInfo(
        name: member.name.string, address: member.address.host, secondAddress: member.hosts.second, state: "\(member.state)",
        incarnation: member.incarnation,
        locality: member.locality, since: (now - member.since).inSeconds, consensus: duty(of: member.name, view),
        roles: view.control.roles.roles(heldBy: member.name).map { "\($0)" },
        workloads: workloads[member.name]?.count { !$0.row.isGateway } ?? 0, revision: served[member.name],
        gateway: workloads[member.name]?.contains { $0.row.isGateway } ?? false, isLocal: member.name == node.node.name,
        posture: view.control.posture(of: member.name) == .active ? nil : "\(view.control.posture(of: member.name))")
    }
  }

  private func duty(of name: NodeName, _ view: ClusterView) -> String {
    if view.raft.leader == name { return "leader" }
    if view.raft.configuration.isVoter(name) { return "voter" }
    return view.raft.configuration.contains(name) ? "learner" : "-"
  }

  func roles() -> [RoleInfo] {
    let view = view
    return Role.allCases.map { role in
      let state = view.control.roles[role]
      let liveness = state.holder.flatMap { view.member($0)?.state }.map { "\($0)" } ?? "unknown"
      return RoleInfo(
        role: "\(role)", holder: state.holder?.string, epoch: state.epoch.number,
        holderState: state.holder == nil ? "-" : liveness,
        assignedAt: state.assignedAt == 0 ? nil : Self.time(milliseconds: state.assignedAt), reason: state.reason)
    }
  }

  func status() async -> NodeStatus {
    let view = view
    let serving = await node.snapshots.serving
    let statistics = await node.proxy.statistics()
    let reasons = await node.reasonsNotReady
    let counts = MemberState.allCases.map { state in view.members.filter { $0.state == state }.count }
    return NodeStatus(
      cluster: node.file.cluster.string, node: node.node.name.string, version: MeshVersion.version, address: node.node.address,
      secondAddress: node.node.secondAddress, uptimeSeconds: node.startedAt.duration(to: .now).inSeconds,
      ready: reasons.isEmpty,
      notes: reasons + (await notes(view, serving)),
      consensus: ConsensusInfo(
        state: view.raft.state.rawValue, term: view.raft.term.number, leader: view.raft.leader?.string,
        commitIndex: view.raft.commitIndex.number, voters: view.raft.configuration.voters.map(\.string),
        learners: view.raft.configuration.learners.map(\.string)),
      revision: view.control.revision.number, servedRevision: serving?.snapshot.revision ?? 0,
      registryDigest: hexString(StoredFact.bytes(view.registry.digestHash)),
      trustBundleVersion: view.control.trust.version.number,
      joinSecretFile: node.cluster.joinSecrets.joinSecret.map { _ in node.file.joinSecretPath },
      members: MemberCount(alive: counts[0], suspect: counts[1], dead: counts[2], left: counts[3]),
      listeners: (serving?.listeners ?? []).map { ListenerInfo($0) }, certificates: await firstToEnd(),
      requests: RequestCount(
        total: statistics.counters.requests, serverErrors: Self.serverErrors(statistics.metrics),
        active: UInt64(statistics.requestsUnderWay)),
      links: await links(), notEnforced: serving?.notEnforced ?? [],
      openGuards: await node.snapshots.openGuards(beside: view.control.auxiliary).map(\.text), xdsClients: await node.xds.status
    )
  }

  /// Problems that do not keep the node from carrying traffic.
  private func notes(_ view: ClusterView, _ serving: SnapshotPublisher.Serving?) async -> [String] {
    var notes: [String] = []
    if !view.quorum.isReachable { notes.append(view.noQuorum.message) }
    if let trouble = await node.identities.trouble { notes.append(trouble) }
    for bundle in await node.bundles.statuses {
      if let trouble = bundle.trouble { notes.append("the SPIFFE bundle of \(bundle.source): \(trouble)") }
    }
    for keySet in await node.keySets.statuses {
      if let trouble = keySet.trouble { notes.append("the key set of \(keySet.source): \(trouble)") }
    }
    notes += await node.modules.problems + node.proxy.filterProblems()
    let lagging = await node.outOfStep
    if !lagging.isEmpty { notes.append("registries out of step: \(lagging.map(\.string).joined(separator: ", "))") }
    for (name, seconds) in view.clockLeads.sorted(by: { $0.key < $1.key }) {
      notes.append(
        "the clock of \(name) is \(abs(seconds)) s \(seconds > 0 ? "ahead of" : "behind") this node's; "
          + "certificates may be refused: let both follow one time server")
    }
    for member in view.members where view.control.posture(of: member.name) == .draining {
      notes.append(
        "\(member.name) drains: it gets no new requests; to put it back into service: mesh-node undrain \(member.name)")
    }
    for member in view.members where member.state.isLive && member.hosts.reached(from: node.node.hosts) == nil {
      notes.append("\(member.name) and this node have no address family in common: give one of them a secondAddress")
    }
    let unreached = await node.cluster.unreachedByUDP.map(\.string).sorted()
    if !unreached.isEmpty {
      notes.append(
        "gossip by UDP gets no answer from \(unreached.joined(separator: ", ")), so news spreads slowly: "
          + "open UDP \(node.file.ports.link) between the hosts, in both directions")
    }
    if view.localHealthScore > 0 {
      notes.append(
        "this node is slow to answer (health score \(view.localHealthScore)); it waits longer before it suspects others")
    }
    if let warning = OpenFiles.warning { notes.append(warning) }
    if let trouble = node.parts.audit?.trouble { notes.append(trouble) }
    notes += await node.certificateNotes(at: node.parts.clock.seconds)
    if !node.cluster.secrets.isShared {
      notes.append("no member has given this node the key of the Secrets yet: what needs a Secret is not served")
    }
    notes += node.upkeepNotes
    let check = view.control.identity?.secret.check ?? node.cluster.secrets.check
    let others = view.nodesWithAnotherSecret(than: check).map(\.string)
    if !others.isEmpty {
      notes.append(
        "the join secret of \(others.joined(separator: ", ")) is another one: the file has to be the same on all hosts")
    }
    notes += (serving?.reachablePorts(.ofThisHost) ?? []).map(\.note)
    for finding in serving?.findings ?? [] { notes.append("\(finding.object) \(finding.path): \(finding.reason)") }
    return notes
  }

  private func firstToEnd() async -> [CertificateInfo] {
    // One that is not valid yet ends late, and must not hide behind a valid one.
    func rank(_ info: CertificateInfo) -> String {
      info.state == HeldCertificate.State.notYetValid.rawValue ? "" : info.notAfter
    }
    return Dictionary(grouping: await certificates(), by: \.kind).values.compactMap { $0.min { rank($0) < rank($1) } }
      .sorted { $0.kind < $1.kind }
  }

  private func links() async -> [LinkInfo] {
    let open = Dictionary(await node.links.statistics().map { ($0.node, $0) }) { first, _ in first }
    let dialled = Dictionary(view.dialled.map { ($0.name, $0.address.host) }) { first, _ in first }
    return Set(open.keys).union(dialled.keys).sorted().map { peer in
      guard let link = open[peer] else {
        return LinkInfo(peer: peer.string, state: "down", roundTripMilliseconds: nil, detail: dialled[peer] ?? "")
      }
      return LinkInfo(
        peer: peer.string, state: "up", roundTripMilliseconds: link.roundTripMilliseconds,
        detail: "\(link.address), up \(Int(link.upSeconds)) s, \(link.bytesSent) bytes out, \(link.bytesReceived) in")
    }
  }

  private static func serverErrors(_ families: [MetricFamily]) -> UInt64 {
    guard let family = families.first(where: { $0.name == "istio_requests_total" }),
      let code = family.labelNames.firstIndex(of: "response_code"), let reporter = family.labelNames.firstIndex(of: "reporter")
    else { return 0 }
    return family.series.reduce(0) { sum, series in
      guard series.labelValues[code].hasPrefix("5"), series.labelValues[reporter] == "source",
        case .number(let count) = series.value
      else { return sum }
      return sum + UInt64(max(0, count))
    }
  }

  static func time(milliseconds: UInt64) -> String {
    var bytes: [UInt8] = []
    UTCTime.append(milliseconds: milliseconds, to: &bytes)
    return String(decoding: bytes.prefix(19) + [0x5A], as: UTF8.self)
  }

  static func time(seconds: Int64) -> String { time(milliseconds: UInt64(max(0, seconds)) * 1000) }
}
