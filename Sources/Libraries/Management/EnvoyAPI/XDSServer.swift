import AdminProtocol
import Glibc
import HTTPServer
import MeshActors
import Networking
import Primitives
import SnapshotModel

/// Serves Envoy's aggregated discovery service to the workloads of this node.
///
/// A client is the workload that its process belongs to. The node id that it sends decides nothing.
public actor XDSServer {
  private struct Client {
    let call: GRPCExchange
    let owner: Registrar
    var session: DiscoverySession
    var agent = ""
  }

  private enum Method {
    static let stateOfTheWorld = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
    static let delta = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
    static let accessLogs = "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs"
  }

  private let workloads: LocalWorkloads
  private let identities: CertificateManager
  private let snapshots: SnapshotPublisher
  private let newSnapshot: Wakeup
  private let traffic: TrafficRecorder
  private let nodeAddress: String
  private var clients: [ObjectIdentifier: Client] = [:]
  /// nil without clients.
  private var catalog: ResourceCatalog?
  private var latestSubscriptions: [ResourceType: Subscription] = [:]

  public init(
    workloads: LocalWorkloads, identities: CertificateManager, snapshots: SnapshotPublisher, newSnapshot: Wakeup,
    traffic: TrafficRecorder, nodeAddress: String
  ) {
    self.workloads = workloads
    self.identities = identities
    self.snapshots = snapshots
    self.newSnapshot = newSnapshot
    self.traffic = traffic
    self.nodeAddress = nodeAddress
  }

  /// Delays pushes after a restart, since the node's state is incomplete until its workloads re-register and its peers report.
  public static let restartDelay: Duration = .seconds(2)

  public static var socketOptions: LocalGRPCServer.Options {
    var options = LocalGRPCServer.Options()
    options.streamsRequests = true
    options.connectionsMax = XDSLimits.connectionsMax
    options.connectionsPerUserMax = XDSLimits.connectionsPerUserMax
    options.requestBytesMax = XDSLimits.requestBytesMax
    options.outputBytesMax = XDSLimits.outputBytesMax
    return options
  }

  /// Sends each new snapshot to the clients, until it is cancelled.
  public func run() async {
    while !Task.isCancelled {
      await newSnapshot.wait()
      guard !Task.isCancelled, !clients.isEmpty, let inputs = await inputs() else { continue }
      let registrars = Set(await workloads.registrars)
      guard !clients.isEmpty else { continue }
      catalog = ResourceCatalog(inputs, after: catalog)
      for id in Array(clients.keys) {
        // A later workload of the same name may have another identity.
        if let client = clients[id], !registrars.contains(client.owner) {
          client.call.end(.unavailable, "the workload \(client.owner.workload) is no longer registered")
        }
        clients[id]?.session.sourceChanged()
        push(to: id)
      }
    }
  }

  private func inputs() async -> ResourceInputs? {
    guard let serving = await snapshots.serving else { return nil }
    return ResourceInputs(
      snapshot: serving.snapshot, nodeAddress: nodeAddress, identities: await identities.holdings.workloads,
      trusted: await snapshots.trustedDomains, keySets: serving.keySets, trial: serving.trial)
  }

  /// The certificate files for the workload that a process has registered.
  public func credentials(forRegistrar peer: PeerCredentials) async -> WorkloadCredentials? {
    guard let own = await workloads.registrars.first(where: { $0.isSame(as: peer) }) else { return nil }
    return await inputs()?.credentials(of: own.account)
  }

  public var status: [XDSClientStatus] {
    clients.values.map { client in
      XDSClientStatus(
        namespace: client.owner.workload.namespace.string, workload: client.owner.workload.name.string,
        process: client.call.peer.process, agent: client.agent, isDelta: client.session.isDelta,
        resources: client.session.status, limitations: catalog?.source(for: client.owner)?.limitations.sorted() ?? [])
    }
    .sorted { ($0.namespace, $0.workload, $0.process) < ($1.namespace, $1.workload, $1.process) }
  }

  // MARK: Calls

  public nonisolated func answer(_ call: GRPCExchange) async {
    let owners = await workloads.registrars.owning(call.peer)
    guard owners.count == 1, let owner = owners.first else { return await answerOutsider(call) }
    switch call.method {
    case Method.stateOfTheWorld, Method.delta: await discover(call, for: owner)
    case Method.accessLogs: await countRequests(call, of: owner)
    default: call.end(.unimplemented, "this socket serves the aggregated discovery service (ADS) of xDS version 3")
    }
  }

  private nonisolated func discover(_ call: GRPCExchange, for owner: Registrar) async {
    let id = ObjectIdentifier(call)
    let isDelta = call.method == Method.delta
    await add(call, of: owner, isDelta: isDelta)
    while let message = await call.receive() {
      if let request = try? DiscoveryRequest(parsing: message, isDelta: isDelta) {
        await receive(request, from: id)
      } else {
        call.end(.invalidArgument, "the message is no discovery request of at most \(XDSLimits.fieldsMax) fields")
      }
    }
    call.end()
    await remove(id)
  }

  /// Handles a caller outside any workload. Only root and the node's user get anything: the status of xDS clients.
  private nonisolated func answerOutsider(_ call: GRPCExchange) async {
    guard call.method == Method.stateOfTheWorld, call.peer.user == 0 || call.peer.user == geteuid(),
      let message = await call.receive(),
      (try? DiscoveryRequest(parsing: message, isDelta: false))?.typeURL == XDSClientStatus.syncTypeURL
    else {
      snapshots.denied(
        DeniedAction(
          .user(uid: call.peer.user), mayNot: "use xDS", needs: "a process of a workload", process: call.peer.process))
      return call.end(
        .permissionDenied,
        "process \(call.peer.process) belongs to no workload of this node; start it with: mesh-node run --xds")
    }
    let cluster = await snapshots.serving?.snapshot.settings.cluster ?? ""
    var response = V3.DiscoveryResponse()
    response.typeUrl = XDSClientStatus.syncTypeURL
    response.resources = await status.map { $0.clientConfig(cluster: cluster).packed }
    call.send(response.encoded)
    call.end()
  }

  private func countRequests(_ call: GRPCExchange, of owner: Registrar) async {
    while let message = await call.receive(), let logs = try? V3.StreamAccessLogsMessage(parsing: message) {
      guard let envoy = catalog?.source(for: owner) as? EnvoyResources else { continue }
      for entry in logs.httpLogs.logEntry { envoy.countForRelease(entry) }
      await traffic.count(logs.httpLogs.logEntry.compactMap(envoy.reportedCall))
    }
    call.end()
  }

  // MARK: Clients

  private func add(_ call: GRPCExchange, of owner: Registrar, isDelta: Bool) {
    guard clients.values.count(where: { $0.owner.process == owner.process }) < XDSLimits.streamsPerWorkloadMax else {
      return call.end(.resourceExhausted, "a workload has at most \(XDSLimits.streamsPerWorkloadMax) discovery streams")
    }
    clients[ObjectIdentifier(call)] = Client(call: call, owner: owner, session: DiscoverySession(isDelta: isDelta))
    if catalog == nil { newSnapshot.signal() }
  }

  private func remove(_ id: ObjectIdentifier) {
    clients[id] = nil
    if clients.isEmpty {
      catalog = nil
      latestSubscriptions = [:]
    }
  }

  private func receive(_ request: DiscoveryRequest, from id: ObjectIdentifier) {
    if !request.agent.isEmpty { clients[id]?.agent = request.agent }
    clients[id]?.session.receive(request)
    if clients[id]?.session.isWithinLimits == false {
      clients[id]?.call.end(.resourceExhausted, "a stream subscribes to at most \(XDSLimits.namesMax) resources of a type")
    }
    push(to: id)
  }

  /// A client whose workload is not in the snapshot yet keeps its resources and waits.
  private func push(to id: ObjectIdentifier) {
    guard let call = clients[id]?.call, call.isOpen, let owner = clients[id]?.owner, let catalog else { return }
    guard let source = catalog.source(for: owner) else {
      if catalog.isProxied(owner) { call.end(.permissionDenied, "the workload \(owner.workload) was started without --xds") }
      return
    }
    guard let responses = clients[id]?.session.responses(from: source), !responses.isEmpty else { return }
    for response in responses { call.send(response) }
    clients[id]?.session.shareStorage(with: &latestSubscriptions)
  }
}
