import AdminProtocol
import Capture
import Cluster
import Consensus
import EnvoyAPI
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry
import Transport

/// Reports the members, roles, certificates and status of the cluster as this node sees them.
struct ClusterStatus {
  let node: NodeServices

  private var view: ClusterView { node.cluster.view }

  func members(_ page: MemberPage = MemberPage()) async -> [MemberInfo] {
    let served: [NodeName: UInt64] = await node.cluster.progress().mapValues(\.revisionServed)
    let view = view
    let now = EventLoop.monotonicNow()
    let workloads = Dictionary(grouping: view.registry.workloads(live: []), by: \.owner)
    // A node that left for good is no longer a member; one that only stopped has the state `left`.
    let currentMembers = view.shownMembers(at: now).filter {
      $0.state != .left || view.control.desiredState(of: $0.name) != .leaving
    }
    let seen = currentMembers.map { member in
      let desired = view.control.desiredState(of: member.name)
      let posture: String? = desired == .active ? nil : "\(desired)"
      return MemberInfo(
        name: member.name.string, address: member.address.host, secondAddress: member.hosts.second, state: "\(member.state)",
        incarnation: member.incarnation,
        locality: member.locality, since: age(of: member, view, at: now), consensus: duty(of: member.name, view),
        roles: view.control.roles.roles(heldBy: member.name).map { "\($0)" },
        workloads: workloads[member.name]?.count { !$0.entry.isGateway } ?? 0, revision: served[member.name],
        gateway: workloads[member.name]?.contains { $0.entry.isGateway } ?? false, isLocal: member.name == node.name,
        health: MemberHealthInfo(of: member.name, in: view),
        posture: posture,
        nodeClass: nodeClass(of: member.name, view), allow: grant(of: member.name, view),
        maintenance: view.isInMaintenance(member.name) ? true : nil, version: version(of: member.name, view))
    }
    guard page.includesUnseen else { return page.select(from: seen) }
    let listed = Dictionary(node.cluster.local.listed.map { ($0.name, $0.address.host) }) { first, _ in first }
    let unseen = unseenNodes(view, at: now).map { name in
      MemberInfo(
        name: name.string, address: listed[name] ?? view.control.nodes[name]?.address ?? "", state: MemberInfo.unseen,
        incarnation: 0, locality: view.control.nodes[name]?.locality ?? "",
        since: node.settings.startedAt.duration(to: .now).inSeconds, consensus: duty(of: name, view),
        roles: view.control.roles.roles(heldBy: name).map { "\($0)" }, workloads: 0, gateway: false, isLocal: false,
        health: MemberHealthInfo(of: name, in: view),
        nodeClass: nodeClass(of: name, view), allow: grant(of: name, view), maintenance: view.isInMaintenance(name) ? true : nil
      )
    }
    return page.select(from: (seen + unseen).sorted { $0.name < $1.name })
  }

  /// Seconds in the current state. A member already alive at this node's start counts from its incarnation (its start time).
  private func age(of member: Member, _ view: ClusterView, at now: Instant) -> Double {
    let seen = (now - member.since).inSeconds
    guard member.state == .alive, let own = view.member(node.name), member.since - own.since < ClusterLimits.unheardTime else {
      return seen
    }
    return max(seen, (Double(node.clock.milliseconds()) - Double(member.incarnation)) / 1000)
  }

  private func version(of node: NodeName, _ view: ClusterView) -> String? {
    guard case .node(let entry)? = view.registry.entry(.node(node))?.content, view.refusal(of: node) == nil else { return nil }
    return entry.programVersion
  }

  /// The nodes of the cluster file and of the Raft log that are not among the members.
  private func unseenNodes(_ view: ClusterView, at now: Instant) -> [NodeName] {
    let expected = view.control.trust.nodes.union(view.raft.configuration.voters).union(node.cluster.local.listed.map(\.name))
    return expected.subtracting(view.shownMembers(at: now).map(\.name)).filter { !view.isDeparting($0) }.sorted()
  }

  private func nodeClass(of name: NodeName, _ view: ClusterView) -> String {
    view.control.rights.isWorker(name) ? "worker" : "control"
  }

  private func grant(of name: NodeName, _ view: ClusterView) -> [String]? {
    view.control.rights.workers[name]?.entries.map(\.description)
  }

  private func duty(of name: NodeName, _ view: ClusterView) -> String {
    if view.raft.leader == name { return "leader" }
    if view.raft.configuration.isVoter(name) { return "voter" }
    return view.raft.configuration.contains(name) ? "learner" : "-"
  }

  func status() async -> NodeStatus {
    let view = view
    let serving = await node.snapshots.serving
    let statistics = await node.proxy.statistics()
    let nodeProblems = await node.control.problems
    let now = EventLoop.monotonicNow()
    let members: [Member] = view.shownMembers(at: now)
    let counts = MemberState.allCases.map { state in members.filter { $0.state == state }.count }
    let gaps: [GuardGap] = node.features.guards.gaps
    let starting = await node.healthFailures.notes().map { Problem(.loading, $0) }
    let openGuards = await node.snapshots.openGuards(beside: view.control.auxiliary, gaps).map(\.text)
    let findings = Self.notes(of: serving, gaps)
    // A gateway's fault is both a finding and one of the node's problems. To show it once in each list, `notes` has only the
    // finding, and `problems` only the problem.
    let gatewayFaultNotes = Set((serving?.gatewayFaults ?? []).map(Self.note))
    let ofGateways = Set(serving?.gatewayProblems ?? [])
    let consensusState = node.cluster.isWorker ? "observer" : view.raft.state.rawValue
    let awaitedFounders: [String]? = view.awaitedFounders.isEmpty ? nil : view.awaitedFounders.map(\.string)
    return NodeStatus(
      cluster: node.settings.cluster.string, node: node.name.string, version: node.settings.version.version,
      address: node.cluster.local.address.host,
      secondAddress: node.settings.secondAddress, uptimeSeconds: node.settings.startedAt.duration(to: .now).inSeconds,
      ready: !nodeProblems.contains { $0.severity == .notReady },
      notes: nodeProblems.filter { !ofGateways.contains($0) }.map(\.text) + findings + starting.map(\.text),
      problems: nodeProblems + openGuards.map { Problem(.openGuard, $0, scope: .local) }
        + findings.filter { !gatewayFaultNotes.contains($0) }.map { Problem(.configuration, $0) } + starting,
      consensus: ConsensusInfo(
        state: consensusState, term: view.raft.term.number,
        leader: view.raft.leader?.string,
        commitIndex: view.raft.commitIndex.number, voters: view.raft.configuration.voters.map(\.string),
        learners: view.raft.configuration.learners.map(\.string)),
      revision: view.control.revision.number, servedRevision: serving?.snapshot.revision ?? 0,
      registryDigest: hexString(StoredFact.bytes(view.registry.digestHash)),
      trustBundleVersion: view.control.trust.version.number,
      joinSecretFile: node.cluster.joinSecrets.joinSecret.map { _ in node.settings.joinSecretPath },
      members: MemberCount(alive: counts[0], suspect: counts[1], dead: counts[2], left: counts[3]),
      stoppedNodes: members.filter(view.isStopped).map(\.name.string), unseenNodes: unseenNodes(view, at: now).map(\.string),
      waitingFor: awaitedFounders,
      listeners: (serving?.listeners ?? []).map { ListenerInfo($0) }, certificates: await firstToEnd(),
      requests: RequestCount(
        total: statistics.counters.requests, serverErrors: Self.serverErrors(statistics.metrics),
        active: UInt64(statistics.requestsUnderWay)),
      links: await links(), notEnforced: serving?.notEnforced ?? [],
      openGuards: openGuards,
      xdsClients: await node.xds.status,
      movingAddresses: node.features.gatewayVIPs.holdings(in: view),
      nodeClass: nodeClass(of: node.name, view), allow: grant(of: node.name, view),
      replacedProcesses: node.replacedProcessFeed.processes,
      floatingAddresses: serving?.floatingHolders,
      stoppedUnits: node.features.attachedUnits.withoutProcesses(besides: serving?.stoppedUnits ?? []).map {
        StoppedUnitInfo(unit: $0.unit, ports: $0.ports, closedPorts: $0.closedPorts)
      },
      leftoverConnections: serving?.followed?.endings.detached.isEmpty == false ? await node.proxy.leftoverConnections() : 0,
      unitsToRestart: DetachedUnits.running
    )
  }

  private static func notes(of serving: ServedSnapshot?, _ gaps: [GuardGap]) -> [String] {
    guard let serving else { return [] }
    let findings: [Finding] = serving.findings + gaps.filter { $0.effect == .unattached }.map(\.finding)
    return findings.map(note).removingRepeats()
  }

  private static func note(_ finding: Finding) -> String { "\(finding.object) \(finding.path): \(finding.reason)" }

  func certificates() async -> [CertificateInfo] { await node.control.certificates.map(info) }

  private func info(_ held: HeldCertificate) -> CertificateInfo {
    let certificate = held.certificate
    let now = node.clock.seconds
    return CertificateInfo(
      name: held.name, kind: held.kind.rawValue, issuer: certificate.issuer, serial: hexString(certificate.serial),
      notBefore: UTCTime.text(seconds: certificate.notBefore), notAfter: UTCTime.text(seconds: certificate.notAfter),
      state: held.state(at: now).rawValue, note: held.note(at: now), hosts: held.kind == .gateway ? certificate.hostNames : nil)
  }

  /// For each kind, the certificate that expires first.
  private func firstToEnd() async -> [CertificateInfo] {
    let now = node.clock.seconds
    // A not-yet-valid certificate expires late, so ranking by expiry alone would hide it behind a valid one.
    func rank(_ held: HeldCertificate) -> Int64 { held.state(at: now) == .notYetValid ? .min : held.certificate.notAfter }
    return Dictionary(grouping: await node.control.certificates, by: \.kind).values.compactMap {
      $0.min { rank($0) < rank($1) }
    }
    .map(info).sorted { $0.kind < $1.kind }
  }

  /// The open links, and as `down` those that this node dials and wants to keep, but does not have.
  private func links() async -> [LinkInfo] {
    let open = Dictionary(await node.links.statistics().map { ($0.node, $0) }) { first, _ in first }
    let kept = view.keptLinks
    let dialled = Dictionary(view.dialled.filter { kept?.contains($0.name) ?? true }.map { ($0.name, $0.address.host) }) {
      first, _ in first
    }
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
}
