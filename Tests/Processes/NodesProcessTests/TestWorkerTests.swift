import AdminProtocol
import Cluster
import Consensus
import Glibc
import Membership
import Networking
import NodeSetup
import Primitives
import TestSupport
import Testing
import Transport

@testable import MeshActors
@testable import ModuleControl
@testable import Nodes
@testable import RateLimitControl
@testable import Traffic

extension ProcessTests {
  /// The control node n1 and the worker node n3 are real processes; n2 is the `TestWorker`. Both workers have a grant for `shop`.
  @Suite struct UntrustedWorker {
    @Test func aWorkerNodeGainsNothingByCallsCommandsAndFramesAndEachRefusalIsAudited() async throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let limits = ["shop", "bank"].map(Scene.limit).joined(separator: "---\n")
      let applied = try cluster.command(["apply", "-f", "-"], input: limits)
      try #require(applied.status == 0, "\(applied)")
      let token = try cluster.makeToken(["--worker", "--allow", "shop", "--uses", "3"]).text
      for name in ["n2", "n3"] { try cluster.join(name, token: token) }
      for name in ["n2", "n3"] { try await eventually("\(name) to be ready") { try cluster.status(name).ready } }
      try cluster.end("n2", with: SIGTERM)
      let worker = try await TestWorker("n2", of: cluster)
      do { try await Scene(cluster, worker).play() } catch { Issue.record(error) }
      await worker.node.stop(drain: .zero)
    }
  }
}

private struct Scene {
  let cluster: TestCluster
  let worker: TestWorker
  let n1: NodeName
  let n3: NodeName
  var system: SocketActorSystem { worker.node.system }

  init(_ cluster: TestCluster, _ worker: TestWorker) throws {
    (self.cluster, self.worker, n1, n3) = (cluster, worker, try NodeName("n1"), try NodeName("n3"))
  }

  func play() async throws {
    try await eventually("all nodes to be linked and alive") {
      try await worker.node.links.statistics().count == 2 && worker.node.cluster.view.raft.leader == n1
        && ["n1", "n3"].allSatisfy { try cluster.status($0).members.alive == 3 && cluster.status($0).links.count == 2 }
    }
    let (before, state) = (try cluster.status("n1"), worker.control)
    for node in [n1, n3] {
      try await remoteCalls(to: node)
      try await frames(to: node)
    }
    try await commands()
    try await rateLimits()
    try await rowsAndCertificates()
    try await linksUnderOtherNames()
    let after = try cluster.status("n1")
    #expect(after.consensus.term == before.consensus.term && after.consensus.voters == ["n1"] && after.consensus.learners == [])
    #expect(try after.revision == before.revision && cluster.status("n3").revision == before.revision)
    #expect(try cluster.status("n3").consensus.leader == "n1")
    try await worker.node.configuration.reachDecided(deadline: .now + testTimeout)
    #expect(worker.control.rights == state.rights && worker.control.tokens == state.tokens)
    #expect(worker.control.trust == state.trust && worker.control.desiredStates.isEmpty)
    try await fullMailbox()
    try await ownDrain()
    try commandsOnAWorkerNode()
    for name in ["n1", "n3"] { #expect(try cluster.process(name).isRunning && cluster.status(name).ready) }
    #expect(try cluster.state(of: "n3", at: "n1") == "alive" && cluster.state(of: "n1", at: "n3") == "alive")
  }

  /// Waits for so many lines about n2 with these words in a node's audit log.
  private func audited(_ words: String, on node: NodeName, times: Int = 1) async throws {
    try await eventually("the audit log of \(node) to have \(times) times: \(words)") {
      text(of: "\(cluster.dataDirectory(node.string))/mesh-audit.log").split(separator: "\n")
        .count { $0.contains(words) && $0.contains(#""from_node":"n2""#) } >= times
    }
  }

  private func denied(_ act: String, on node: NodeName, times: Int = 1) async throws {
    try await audited(#""event":"denied","action":"\#(act)"#, on: node, times: times)
  }

  // MARK: Calls and commands

  private static let openToWorkers: Set = [
    "ConfigActor.propose(_:)", "ConfigActor.propose(_:for:)", "ConfigActor.decidedRevision()",
    "ConfigActor.decidedStoreRevision()", "CertificateAuthorityActor.issueNodeCertificate(request:)",
    "CertificateAuthorityActor.issueWorkloadCertificate(request:row:)", "ProxyActor.awaitRouting(row:)",
    "RateLimitActor.lend(_:)", "ReachabilityActor.connectBack()", "ReachabilityActor.connectBack(to:)",
    "CredentialActor.token(_:_:)", "CredentialActor.secrets(_:)",
    "LoginActor.key(_:)", "LoginActor.refresh(_:_:)", "LoginActor.revoke(_:_:)", "LoginActor.revoked(_:_:)",
    "ModuleActor.meshWidePart(_:_:)", "RelayActor.awaitRouting(_:)", "ReachabilityActor.doubt()",
    "ProxyActor.portOwner(at:)",
  ]

  private func remoteCalls(to node: NodeName) async throws {
    let results = try await worker.callEverything(on: node)
    #expect(Set(results.keys) == Set(CallRights.table.keys))
    #expect(Set(results.filter { $0.value?.code != .unauthorized }.keys) == Self.openToWorkers)
    for case (let call, let error?) in results where error.code == .unauthorized {
      #expect(error.message.contains("needs the rights of a control node"), "\(call): \(error)")
      try await denied(try #require(CallRights.table[call]).act, on: node)
    }
    #expect(try await ReachabilityActor.on(node, using: system).connectBack())
  }

  private func commands() async throws {
    let (control, own, n9) = (worker.control, worker.name, try NodeName("n9"))
    let (anchor, used) = (try #require(control.trust.anchors.first { $0.node == n1 }), try #require(control.tokens.first))
    let (key, ownCA) = ([UInt8](repeating: 7, count: 32), worker.node.parts.authority.certificate.der)
    let token = JoinToken(id: JoinTokenID(9), verifier: key, createdAt: 1, expiresAt: 1 << 47, uses: 1, author: "n2")
    let newcomer = AdmittedNode(name: n9, address: cluster.address("n9"), locality: "", canIssue: true)
    let epoch: (Role) -> RoleEpoch = { control.roles[$0].epoch }
    let change = ObjectTransaction(
      puts: [], deletes: control.sortedObjects.map(\.key), id: .random(), epoch: epoch(.configuration), author: "n2")
    let bank = try DNSLabel("bank")
    let commands: [ControlCommand] = [
      .noop, .configuration(change),
      .assignRole(RoleGrant(role: .discovery, holder: own, epoch: RoleEpoch(99), at: 1, reason: "")),
      .releaseRole(.discovery, epoch(.discovery)), .addTrustAnchor(node: n1, certificate: ownCA),
      .addTrustAnchor(node: own, certificate: anchor.certificate),
      .removeTrustAnchor(fingerprint: anchor.fingerprint, epoch: epoch(.certificateAuthority)),
      .allocateAddresses([], epoch: epoch(.discovery)),
      .freeAddresses(["details.default.svc.cluster.local"], epoch: epoch(.discovery)), .admitNode(newcomer),
      .admitNode(AdmittedNode(name: own, address: cluster.address("n1"), locality: "", canIssue: true)), .forgetNode(n3),
      .forgetNode(own), .createToken(token), .revokeToken(used.id),
      .joinByToken(TokenJoin(token: used.id, node: newcomer, certificate: ownCA, at: 1)), .setDesiredState(n3, .draining),
      .setDesiredState(own, .gone), .transferRole(.certificateAuthority, to: own),
      .addGossipKey(GossipKey(id: control.nextGossipKeyID, bytes: key)), .identify(try #require(control.identity)),
      .changeSecret(SecretChange(from: key, check: key, former: key)), .changeSettings(ClusterSettings([.voters: 7])),
      .changeRights(.harden(false)), .changeRights(.grant(own, WorkerGrant([WorkerGrant.Entry(namespace: bank)]))),
      .changeRights(.createToken(token, TokenTerms(publicKey: key, sealedAnswerSeed: key))),
      .changeRights(.expectWorkers(controlKey: key, listed: [])), .changeRights(.revokeKubeconfig("1")),
      .changeRights(.releaseNamespace(bank)),
    ]
    for command in commands {
      let error = await TestWorker.error { try await worker.propose(command, to: n1) }
      #expect(error?.code == .unauthorized, "\(AuditedCommand(command).action): \(String(describing: error))")
    }
    try await denied("propose ", on: n1, times: commands.count)
    let known = try #require(control.nodes[own])
    let promoted = AdmittedNode(name: own, address: known.address, locality: "elsewhere", canIssue: !known.canIssue)
    let outcome = try await worker.propose(.admitNode(promoted), to: n1)
    #expect(outcome == .unchanged(revision: control.revision), "only its address is a worker node's to change")
  }

  private func ownDrain() async throws {
    try await worker.propose(.setDesiredState(worker.name, .draining), to: n1)
    try await audited(#""event":"decided","action":"drain","name":"n2","from_node":"n2","reported_user":"mallory""#, on: n1)
    try await worker.propose(.setDesiredState(worker.name, .leaving), to: n1)
    let error = await TestWorker.error { try await worker.propose(.setDesiredState(worker.name, .active), to: n1) }
    #expect(error?.code == .unauthorized)
  }

  // MARK: Frames

  private func frames(to node: NodeName) async throws {
    let (far, term) = (LogIndex(1 << 30), Term(1 << 30))
    let raft: [RaftMessage.Body] = [
      .vote(last: LogPosition(index: far, term: term), forced: true), .heartbeat(commit: far, round: 1), .timeoutNow,
      .append(previous: LogPosition(index: .zero, term: .zero), entries: [], commit: far),
    ]
    let tag = ClusterTag(clusterName: worker.node.file.cluster.string)
    for body in raft { worker.send(.raft, RaftMessage(cluster: tag, term: term, body: body).encoded(), to: node) }
    for kind: UInt8 in [1, 2] {
      var writer = ByteWriter()
      writer.uint8(kind)
      RoleRenewal(role: .discovery, epoch: worker.control.roles[.discovery].epoch, sentAt: .zero).encode(to: &writer)
      worker.send(.lease, writer.bytes, to: node)
    }
    let (head, state) = (CatchUpMessage.Head(index: far, digest: worker.control.history), ControlState().snapshot())
    let claims: [CatchUpMessage] = [
      .head(head), .reached(head), .entries([], after: worker.control.applied.index), .unavailable(after: far),
      .state(CatchUpMessage.StatePiece(index: far, total: state.count, offset: 0, bytes: state)),
    ]
    for claim in claims { worker.send(.catchUp, claim.encoded(), to: node) }
    for _ in 0..<500 { worker.send(.catchUp, CatchUpMessage.pullState(at: nil, offset: 0).encoded(), to: node) }
    let other = node == n1 ? n3 : n1
    let incarnation = try #require(worker.node.cluster.view.member(other)).incarnation
    let rumors: [Rumor] = [.dead(other, incarnation: incarnation, accuser: worker.name), .left(other, incarnation: .max / 2)]
    for sender in [worker.name, other] {
      worker.send(
        .membership, SWIMMessage(sender: sender, registryDigest: 0, body: .gossip, rumors: rumors).encoded(), to: node)
    }
    // The other kinds end the sender's own link, or belong to it.
    for kind in FrameKind.allCases where kind.rawValue >= FrameKind.raft.rawValue && kind != .request {
      worker.send(kind, [.cancel, .unwatch, .unused].contains(kind) ? [] : [0xFF], to: node)
    }
    try await denied("send Raft messages", on: node, times: raft.count + 1)
    try await denied("renew or grant the lease", on: node, times: 3)
    try await denied("send heads, entries or states", on: node, times: claims.count + 1)
    #expect(try cluster.state(of: other.string, at: node.string) == "alive")
  }

  // MARK: Within the calls that it may make

  static func limit(_ namespace: String) -> String {
    """
    apiVersion: networking.istio.io/v1alpha3
    kind: EnvoyFilter
    metadata: { name: limit, namespace: \(namespace) }
    spec:
      configPatches:
      - applyTo: HTTP_FILTER
        match: { context: SIDECAR_INBOUND }
        patch:
          operation: INSERT_FIRST
          value:
            name: envoy.filters.http.ratelimit
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
              domain: \(namespace)

    """
  }

  private func rateLimits() async throws {
    func borrow(from domain: String, seconds: Int) async -> MeshError? {
      let budget = RateLimitMatch.budgetPrefix(ofDomain: domain) + "minute".utf8
      return await TestWorker.error {
        _ = try await RateLimitActor.on(n1, using: system).lend(QuotaRequest(budget: budget, limit: 100, seconds: seconds))
      }
    }
    #expect(await borrow(from: "shop", seconds: 60) == nil)
    #expect(await borrow(from: "bank", seconds: 60)?.code == .unauthorized)
    #expect(await borrow(from: "shop", seconds: 1)?.code == .unauthorized)
    try await denied("borrow from this rate limit", on: n1, times: 2)
    #expect((0..<50).allSatisfy { worker.node.cluster.owner(ofRateLimit: [$0]) == n1 })
  }

  private func rowsAndCertificates() async throws {
    let request = try CertificateSigningRequest.make(key: .generate()).der
    let authority = try CertificateAuthorityActor.on(n1, using: system)
    let forged = [try await worker.row("vault", in: "bank", of: worker.name), try await worker.row("till", in: "shop", of: n3)]
    for row in forged {
      let error = await TestWorker.error { _ = try await authority.issueWorkloadCertificate(request: request, row: row) }
      let tokenError = await TestWorker.error { _ = try await CredentialActor.on(n1, using: system).token(["bank"], row) }
      #expect(error?.code == .unauthorized && tokenError?.code == .unauthorized)
    }
    try await denied("run workloads as bank/vault", on: n1, times: 2)
    try await denied("get credentials by this registry entry", on: n1, times: 2)
    try await worker.node.cluster.publish(workload: try await workload("vault", in: "bank"))
    for node in [n1, n3] { worker.send(.registry, forged[1], to: node) }
    // Rows arrive in order, so the forged ones have been judged when this one shows.
    try await worker.node.cluster.publish(workload: try await workload("cart", in: "shop"))
    for node in [n1, n3] {
      let listed = try await eventually("\(node) to list the granted workload") { () -> [String]? in
        let names = try cluster.ask(node.string, "/v1/workloads", as: [WorkloadInfo].self).map(\.name)
        return names.contains("cart") ? names : nil
      }
      #expect(!listed.contains("vault") && !listed.contains("till"), "\(listed)")
      try await denied("publish the workload vault", on: node)
    }
  }

  private func workload(_ name: String, in namespace: String) async throws -> WorkloadRegistryEntry {
    let label = try DNSLabel(name)
    return WorkloadRegistryEntry(
      name: label, namespace: try DNSLabel(namespace), service: label, serviceAccount: label, address: cluster.address("n2"),
      ports: [], health: .healthy)
  }

  private func linksUnderOtherNames() async throws {
    for (claimed, other) in [(n1, n3), (n3, n1)] {
      let theirs = try Certificate(der: try #require(worker.control.trust.anchors.first { $0.node == claimed }).certificate)
      #expect(try await !worker.links(as: claimed, to: other, at: cluster.address(other.string), offering: [theirs]))
    }
    // The token has a use left, and the worker node reads all that the log keeps of it.
    let token = try #require(worker.control.tokens.first)
    let forged = LinkToken(id: token.id.number, key: token.verifier)
    #expect(try await !worker.links(as: NodeName("n9"), to: n1, at: cluster.address("n1"), token: forged))
  }

  /// More calls that wait than an actor runs at once do not hold up the call of a control node.
  private func fullMailbox() async throws {
    let never = try await worker.row("cart", in: "shop", of: worker.name, sequence: 1 << 40)
    let (proxy, system) = (try ProxyActor.on(n3, using: system), system)
    let (count, sent) = (CallLimits.concurrentMax * 2, system.statistics.callsSent)
    let flood = (0..<count).map { _ in
      Task { try await RemoteCall.with(timeout: .seconds(300)) { try await proxy.awaitRouting(row: never) } }
    }
    defer { for call in flood { call.cancel() } }
    try await eventually("the calls to be sent") { system.statistics.callsSent >= sent + UInt64(count) }
    // Its reply shows that the calls before it have arrived.
    _ = await TestWorker.error { _ = try await proxy.servedRevision() }
    let applied = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: TestConfiguration.rule("later"))
    #expect(applied.status == 0, "\(applied)")
  }

  // MARK: The real program on a worker node

  private func commandsOnAWorkerNode() throws {
    func run(_ arguments: String..., input: String? = nil) throws -> ProcessCluster.CommandResult {
      try cluster.command(arguments, node: "n3", input: input, file: cluster.file(of: "n3"))
    }
    let refused = [
      try run("apply", "-f", "-", input: TestConfiguration.rule("no")), try run("token", "create"),
      try run("node", "drain", "n1"),
      try run("node", "forget", "--force", "n2"), try run("cluster", "rotate-gossip-key"),
      try run("cluster", "rotate-join-secret"),
    ]
    for result in refused { #expect(result.status == 1 && result.errors.contains("control node"), "\(result)") }
    for command in ["status", "members", "services"] { #expect(try run(command).status == 0) }
  }
}
