import Cluster
import Consensus
import Inspection
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import TrialControl
import Trials

/// The whole mesh at a moment, as the dashboard and the terminal show it.
struct MeshOverview: Sendable {
  let traffic: MeshTraffic
  let endpoints: ServiceEndpoints
  let graph: MeshGraph
  let facts: MeshHealth.Facts
  let health: MeshHealth
  /// Changes whenever services, versions or edges of the graph appear or disappear.
  let shape: UInt32
}

/// Caches the overview for all viewers, and rebuilds it after a change.
actor OverviewCache {
  /// What an overview was built from. It is rebuilt when this changes.
  private struct State: Equatable {
    var traffic: UInt64
    var versions: InputVersions
  }
  /// The inputs that endpoints are derived from.
  private struct InputVersions: Equatable {
    var revision: UInt64
    var registry: UInt64
    var members: [MemberState]
  }

  private let collection: TrafficCollection
  private let cluster: ClusterRuntime
  private let proxy: ProxyRuntime
  private let snapshots: SnapshotPublisher
  private let features: ServedFeatures
  private let clock: WallClock
  private var guards: (revisions: SIMD3<UInt64>, open: [OpenGuard]) = (.zero, [])
  private var undiscoveredHosts: [String: String] = [:]
  private var gateways: (of: InputVersions, dedications: Set<RecordKey>, closed: [ClosedGateway])?
  private var last: (state: State, overview: MeshOverview)?
  private var endpoints: (of: InputVersions, endpoints: ServiceEndpoints)?

  init(
    _ collection: TrafficCollection, cluster: ClusterRuntime, proxy: ProxyRuntime, snapshots: SnapshotPublisher,
    features: ServedFeatures, clock: WallClock
  ) {
    self.features = features
    self.collection = collection
    self.cluster = cluster
    self.proxy = proxy
    self.snapshots = snapshots
    self.clock = clock
  }

  func overview() async -> MeshOverview {
    await updateGuards()
    let traffic = await collection.traffic()
    let snapshot = proxy.snapshot
    let view = cluster.view
    let versions = InputVersions(
      revision: snapshot?.revision ?? 0, registry: snapshot?.registryVersion ?? 0, members: view.members.map(\.state))
    let state = State(traffic: traffic.number, versions: versions)
    if let last, last.state == state { return last.overview }
    let endpoints = endpoints(versions, snapshot, view)
    let graphOfSameEndpoints = last?.state.versions == versions ? last?.overview.graph : nil
    let graph = MeshGraph(endpoints.services, traffic.calls, after: graphOfSameEndpoints)
    var facts = facts(traffic, view, endpoints)
    facts.closedGateways = closedGateways(versions, view)
    let overview = MeshOverview(
      traffic: traffic, endpoints: endpoints, graph: graph, facts: facts, health: MeshHealth(graph, facts), shape: graph.shape)
    last = (state, overview)
    return overview
  }

  private func updateGuards() async {
    let auxiliary = cluster.view.control.auxiliary
    let snapshot: MeshSnapshot? = await snapshots.serving?.snapshot
    let revisions = SIMD3(snapshot?.revision ?? 0, snapshot?.registryVersion ?? 0, auxiliary.revision.number)
    if revisions != guards.revisions {
      let survey = features.guards
      undiscoveredHosts = survey.undiscoveredHosts
      guards = (revisions, await snapshots.openGuards(beside: auxiliary, survey.gaps))
    }
  }

  private func closedGateways(_ state: InputVersions, _ view: ClusterView) -> [MeshHealth.Facts.ClosedGateway] {
    let dedications: Set<RecordKey> = GatewayDedications.recordKeys(in: view.control)
    if gateways?.of != state || gateways?.dedications != dedications {
      gateways = (state, dedications, features.guards.closedGateways(in: view))
    }
    return (gateways?.closed ?? []).map {
      MeshHealth.Facts.ClosedGateway(object: "\($0.object)", reason: $0.reason, remedy: $0.remedy, deadNodes: $0.deadNodes)
    }
  }

  private func endpoints(_ state: InputVersions, _ snapshot: MeshSnapshot?, _ view: ClusterView) -> ServiceEndpoints {
    guard let snapshot else { return ServiceEndpoints() }
    if let endpoints, endpoints.of == state { return endpoints.endpoints }
    let found = ServiceEndpoints(snapshot, view)
    endpoints = (state, found)
    return found
  }

  /// The nodes that calls went to, and that no longer run and have left the cluster or are leaving it.
  private func removedNodes(in calls: CallBreakdown, _ view: ClusterView) -> Set<String> {
    Set(calls.rows.map(\.source.toNode)).filter { text in
      // A node of another site is written with a dot, so it is not a valid `NodeName` and is skipped.
      guard let name = try? NodeName(text), view.member(name)?.state.isLive != true else { return false }
      return !view.isTrusted(name) || view.isDeparting(name)
    }
  }

  private func facts(_ traffic: MeshTraffic, _ view: ClusterView, _ endpoints: ServiceEndpoints) -> MeshHealth.Facts {
    var facts = MeshHealth.Facts(now: clock.milliseconds())
    let now = EventLoop.monotonicNow()
    // A node that is down on purpose, because it was stopped or is in maintenance, is no fault.
    let expected = view.members.filter { $0.state != .left && ($0.state.isLive || !view.isInMaintenance($0.name)) }
    facts.nodes = expected.map { member in
      let isDead = member.state == .dead
      let age = UInt64(max(0, (now - member.since).inMilliseconds))
      let deadSince = isDead ? facts.now - min(facts.now, age) : nil
      return MeshHealth.Facts.Node(
        member.name.string, isVoter: view.raft.configuration.isVoter(member.name),
        deadSince: deadSince, orphans: isDead ? endpoints.orphans(of: member.name) : [],
        silence: traffic.silent[member.name])
    }
    facts.deadHosts = endpoints.hosts { view.member($0)?.state == .dead }
    facts.drainedHosts = endpoints.hosts { view.control.desiredState(of: $0) == .draining }
    facts.hostProblems = HostProblems.all(traffic, view, of: cluster.local, at: now)
    facts.hasRefusedVoters = view.quorum.missing.contains { view.refusal(of: $0) != nil }
    // If a founding voter was refused, that already explains why a new cluster has no quorum.
    facts.isQuorumLost = view.lacksVoters && (view.hasBegun || !facts.hasRefusedVoters)
    facts.waitForFounders = view.waitForFounders
    facts.absentVoters = view.quorum.missing.filter { view.member($0)?.state != .dead || view.isInMaintenance($0) }.map(
      \.string)
    facts.missing = traffic.missingDestinations.sorted { ($0.service, $0.destination) < ($1.service, $1.destination) }
    facts.undiscoveredHosts = undiscoveredHosts
    facts.openGuards = guards.open.map { MeshHealth.Facts.OpenGuard(object: $0.object, reason: $0.reason) }
    facts.refusals = traffic.refusals
    facts.isolation = view.isolation.map { MeshHealth.Facts.Isolation(cause: $0.cause, remedy: $0.remedy) }
    facts.links = traffic.links
    facts.links.removed = removedNodes(in: traffic.breakdown, view)
    facts.ejected = traffic.ejected
    facts.breakdown = traffic.breakdown
    facts.failedRequests = traffic.failedRequests
    facts.stranded = Array(traffic.strandedSubsets)
    facts.crashingClients = traffic.crashing
    ServiceCircumstances(view: view, endpoints: endpoints).add(to: &facts, flapping: traffic.flapping)
    facts.trialBegan = TrialRecords(view.control).runningStatus?.began
    for member in view.members {
      for address in member.hosts.all { facts.addresses[address] = member.name.string }
      guard member.state.isLive else { continue }
      facts.aliveSince[member.name.string] = facts.now - min(facts.now, UInt64(max(0, (now - member.since).inMilliseconds)))
    }
    for (node, services) in traffic.stoppedServices { facts.stoppedServices[node.string] = services }
    facts.changes = traffic.events.compactMap { event in
      event.revision.map { revision in
        MeshHealth.Facts.Change(revision: revision, time: event.time) {
          RevisionReach(view).concerns(revision: revision, from: $0, to: $1)
        }
      }
    }
    facts.follow(last?.overview.health.problems ?? [])
    return facts
  }
}
