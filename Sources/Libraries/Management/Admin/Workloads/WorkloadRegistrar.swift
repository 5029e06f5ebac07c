import AdminProtocol
import Capture
import Cluster
import Consensus
import EnvoyAPI
import FeatureSupport
import FoundationEssentials
import Glibc
import HTTPCodec
import HTTPServer
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel
import Synchronization

/// Registers and withdraws the workloads of this node.
struct WorkloadRegistrar {
  let node: NodeServices
  /// The client's credentials, if its rights are limited to its grants.
  let grantee: PeerCredentials?

  /// Registers a workload for as long as the client keeps the connection open.
  func register(_ request: HTTPRequest, _ exchange: HTTPExchange) async throws {
    var body: WorkloadRequest
    do { body = try JSONDecoder().decode(WorkloadRequest.self, from: Data(request.body)) } catch {
      throw AdminFailure.invalid("the registration cannot be read: \(error)")
    }
    let check = grantee.map { GrantCheck(of: $0, on: node.settings) }
    let mayReadGroups = check?.hasGrant(in: body.namespace) ?? true
    if let group = body.group, mayReadGroups { try fill(&body, from: group) }
    var asked =
      try check.map { try granted(body, by: $0) }
      ?? WorkloadRegistration(body, nodeAddress: node.settings.address, from: exchange.peer)
    guard await !node.gateways.contains(asked.key) else {
      throw AdminFailure(code: .conflict, message: "this node has a gateway \(asked.key); choose another --name")
    }
    guard asked.metrics?.port != node.settings.ports.metrics || !node.settings.hosts.all.contains(asked.address) else {
      throw AdminFailure.invalid(
        "port \(node.settings.ports.metrics) has the node's own metrics: say where the application shows its own")
    }
    guard body.network == nil || body.hostCapture == nil else {
      throw AdminFailure.invalid("a workload has a network of its own or hostCapture, not both")
    }
    asked.hostCapture = try body.hostCapture?.settings(for: asked, from: exchange.peer, nodePorts: node.settings.ports)
    if asked.hostCapture?.guardedGroup != nil { asked.otherPortKind = .addressed }
    let isCaptured = body.network != nil || body.hostCapture != nil
    let network = try asked.join(
      body.network, container: body.container?.interfaces(toldBy: exchange.peer, labels: body.labels))
    let registration = asked
    let name = node.name.string
    let stream = RegistrationStream(exchange)
    let workloads = node.workloads
    do {
      let token = try await workloads.register(registration) { event in
        stream.send(WorkloadEventLine(event, registration.name.string, name, isCaptured: isCaptured ? true : nil))
      }
      // A workload that names its outbound port is running already.
      if registration.outboundPort == nil { await node.startupBarrier.wait(for: registration.key) }
      try await waitForRules(of: registration, token: token)
      exchange.openStream {
        Task {
          await workloads.ended(registration.key, token: token)
          network.map(PrivateNetworks.leave)
        }
      }
    } catch {
      network.map(PrivateNetworks.leave)
      throw error
    }
    stream.open()
  }

  /// Checks the user's grants before reading or revealing any of the node's state.
  private func granted(_ body: WorkloadRequest, by check: GrantCheck) throws -> WorkloadRegistration {
    try body.checkTexts(isReturning: false)
    // Deny this first: a non-root node would otherwise reject the command as invalid, which is not audited.
    guard body.healthCommand == nil else {
      throw node.cluster.refuse(
        check.denial(
          "register a workload with a command that the node runs", needs: "the permission to administer",
          "ask by --health-path or --health-grpc"))
    }
    var asked = try WorkloadRegistration(body, nodeAddress: node.settings.address, from: check.peer)
    asked.access.isGranted = true
    if let port = asked.outboundPort, !check.keeps(outboundPort: port) { asked.outboundPort = nil }
    let capture: GrantCheck.CaptureMode? =
      if body.network != nil { .ownNetwork } else if body.hostCapture != nil { .host } else { nil }
    // The first check has an empty list of sockets, so it covers everything but the owners of ports.
    if let denial = check.denial(of: asked, capture, ListeningSockets()) { throw node.cluster.refuse(denial) }
    guard node.state.registrations.admits(check.peer.user, at: EventLoop.monotonicNow()) else {
      throw AdminFailure(
        code: .unavailable, message: "a user may register \(GrantLimits.registrationsPerSecond) workloads a second; try again")
    }
    // The kernel's socket list is long, so it is read only after the rate limit has passed.
    if let denial = check.denial(of: asked, capture, .ofThisHostWithUDP) { throw node.cluster.refuse(denial) }
    return asked
  }

  /// An application must not start before its packet rules are in force. One that is running already is only reported.
  private func waitForRules(of registration: WorkloadRegistration, token: UInt64) async throws {
    do {
      if let settings = registration.hostCapture { try await node.features.hostCapture.waitUntilLoaded(settings) }
      let unguarded = await node.snapshots.serving?.unguardedPlaces[registration.key] ?? []
      if registration.outboundPort == nil, let place = unguarded.first(where: { $0.ip?.isLoopback == false }) {
        throw AdminFailure.invalid(ReachablePort(registration.key, at: place).note)
      }
    } catch {
      await node.workloads.ended(registration.key, token: token)
      throw error
    }
  }

  /// Fills the request's unset fields from a WorkloadGroup (Istio, WorkloadGroup).
  private func fill(_ request: inout WorkloadRequest, from name: String) throws {
    for (_, stored) in node.cluster.view.control.sortedObjects {
      guard let object = try? MeshObject.decode(canonical: stored.bytes), object.key.name == name,
        object.key.namespace == request.namespace, case .workloadGroup(let group) = object.spec
      else { continue }
      return try request.fill(from: group)
    }
    throw AdminFailure(
      code: .notFound,
      message: "there is no WorkloadGroup \(request.namespace)/\(name): apply one, or register without --group")
  }

  private static func key(in body: [String: String], to verb: String) throws -> WorkloadKey {
    guard let name = body["workload"].flatMap({ try? DNSLabel($0) }),
      let namespace = try? DNSLabel(body["namespace"] ?? "default")
    else { throw AdminFailure.invalid("name the workload to \(verb)") }
    return WorkloadKey(namespace: namespace, name: name)
  }

  /// Streams what the policies would forbid for each workload, if it were registered.
  func watchRestrictions(of requests: [WorkloadRequest], on exchange: HTTPExchange) throws {
    guard requests.count <= ContainerRestrictions.subjectsMax else {
      throw AdminFailure.invalid("ask about at most \(ContainerRestrictions.subjectsMax) workloads at once")
    }
    let records: [WorkloadRecord] = try requests.map { given in
      var request: WorkloadRequest = given
      if let group = request.group { try fill(&request, from: group) }
      return try WorkloadRegistration(request, nodeAddress: node.settings.address, from: exchange.peer).standIn(on: node.name)
    }
    exchange.stream { [node] in
      // A node that has just started may serve older policies than those that it has told of before.
      _ = await node.catchingUp.isDone()
      await node.features.restrictionWatchers.watch(records, in: node.snapshots) { exchange.send(json: $0) }
    }
  }

  func detach(_ body: [String: String]) async throws -> [String: String] {
    await node.snapshots.detach(try Self.key(in: body, to: "detach"))
    return ["message": "its open connections will run out"]
  }

  func update(_ request: WorkloadRequest, from peer: PeerCredentials?) async throws -> [String: String] {
    guard let container = request.container else {
      throw AdminFailure.invalid("only a container's registration can change")
    }
    let registration = try WorkloadRegistration(request, nodeAddress: node.settings.address, from: peer)
    try await node.workloads.update(registration, interfaces: container.interfaces(toldBy: peer, labels: request.labels))
    return ["message": "updated"]
  }

  func withdraw(_ body: [String: String]) async throws -> [String: String] {
    let key = try Self.key(in: body, to: "withdraw")
    if let grantee, await node.workloads.users(of: key)?.registrar != grantee.user {
      throw node.cluster.refuse(
        DeniedAction(
          .user(uid: grantee.user), mayNot: "withdraw \(key)", needs: "the user who has registered it", remedy: "use sudo",
          process: grantee.process))
    }
    guard body["reason"] != "crash" else {
      await node.workloads.noteCrash(of: key)
      return ["message": "noted"]
    }
    try await node.workloads.withdraw(key)
    return ["message": "withdrawn"]
  }

  /// Only the process that has registered a workload gets its key.
  func credentials(for peer: PeerCredentials?) async throws -> WorkloadCredentials {
    guard let peer, peer.process > 0, let credentials = await node.xds.credentials(forRegistrar: peer) else {
      throw AdminFailure(code: .notFound, message: "this process has registered no workload, or it has no certificate yet")
    }
    return credentials
  }
}

/// Events of a registration, kept until the stream is open.
private final class RegistrationStream: Sendable {
  private struct State {
    var isOpen = false
    var waiting: [[UInt8]] = []
  }
  private let exchange: HTTPExchange
  private let state = Mutex(State())

  init(_ exchange: HTTPExchange) { self.exchange = exchange }

  func send(_ event: WorkloadEventLine) {
    guard let line = try? JSONEncoder().encode(event) else { return }
    state.withLock { state in
      if state.isOpen { exchange.send(Array(line)) } else { state.waiting.append(Array(line)) }
    }
  }

  func open() {
    state.withLock { state in
      state.isOpen = true
      for line in state.waiting { exchange.send(line) }
      state.waiting = []
    }
  }
}
