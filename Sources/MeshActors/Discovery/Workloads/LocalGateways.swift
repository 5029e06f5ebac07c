import Cluster
import Consensus
import Membership
import MeshObjects
import Networking
import Primitives
import SnapshotModel
import Transport

/// This node's gateways, from the cluster file or added by command. Each is a workload with a registry entry, an identity and
/// routes.
public actor LocalGateways {
  public typealias Remember = @Sendable ([GatewayDefinition]) async throws -> Void

  private let cluster: ClusterRuntime
  private let ofFile: [GatewayDefinition]
  /// The gateways that were added by command. Each replaces the cluster file's gateway of the same name.
  private var added: [GatewayDefinition]
  private let remember: Remember
  private let wallMilliseconds: @Sendable () -> UInt64
  /// Gets the certificates and opens the ports.
  private let prepare: @Sendable () async throws -> Void
  private var version: UInt64 = 0
  private var isChanging = false
  private var isClosed = false
  private var isStarted = false
  /// Gateways whose identities this worker node is not granted, each with the reason. They are kept, and do not run.
  private var withheld: [String: DeniedAction] = [:]

  /// - Parameter added: the gateways that `remember` was given last.
  public init(
    cluster: ClusterRuntime, ofFile: [GatewayDefinition], added: [GatewayDefinition], remember: @escaping Remember,
    wallMilliseconds: @escaping @Sendable () -> UInt64, prepare: @escaping @Sendable () async throws -> Void
  ) {
    self.cluster = cluster
    self.ofFile = ofFile
    self.added = added
    self.remember = remember
    self.wallMilliseconds = wallMilliseconds
    self.prepare = prepare
  }

  /// The gateways that may run. The default one comes last, or it would serve the others' Gateways until they start.
  private var all: [GatewayDefinition] { defined.filter { withheld[$0.key] == nil } }

  private var defined: [GatewayDefinition] {
    let all = added + ofFile.filter { gateway in !added.contains { $0.key == gateway.key } }
    let key = GatewayDefinition.nodeDefault.key
    return all.filter { $0.key != key } + all.filter { $0.key == key }
  }

  public func contains(_ key: WorkloadKey) -> Bool { all.contains { $0.key == key.description } }

  /// - Parameter key: `namespace/name`.
  public func definition(of key: String) -> GatewayDefinition? { defined.first { $0.key == key } }

  /// The identities of the gateways. The version grows with every change.
  public var needs: (version: UInt64, accounts: [AccountKey: WorkloadKey]) {
    var accounts: [AccountKey: WorkloadKey] = [:]
    for case let entry? in all.map({ try? registryEntry(of: $0, .healthy) }) {
      let account = AccountKey(namespace: entry.namespace, serviceAccount: entry.serviceAccount)
      accounts[account] = WorkloadKey(namespace: entry.namespace, name: entry.name)
    }
    return (version, accounts)
  }

  /// Starts all gateways that can be published, and then throws the errors of the others.
  public func start() async throws {
    isStarted = true
    withheld = denials
    if !all.isEmpty { try await publishAll() }
  }

  private func publishAll() async throws {
    var failures: [String] = []
    for gateway in all {
      do { try await cluster.publish(workload: registryEntry(of: gateway, .healthy)) } catch {
        failures.append("\(gateway.key): \(error)")
      }
    }
    try await prepare()
    if !failures.isEmpty { throw MeshError(.conflict, failures.joined(separator: "; ")) }
  }

  private var denials: [String: DeniedAction] {
    var denials: [String: DeniedAction] = [:]
    for gateway in defined {
      guard let entry = try? registryEntry(of: gateway, .healthy) else { continue }
      denials[gateway.key] = denial(of: entry)
    }
    return denials
  }

  private func denial(of entry: WorkloadRegistryEntry) -> DeniedAction? {
    cluster.view.control.rights.denial(toHost: entry.namespace, account: entry.serviceAccount, on: cluster.local.name).map {
      DeniedAction(
        $0.asker, mayNot: $0.act, needs: $0.right,
        remedy:
          "\($0.remedy); if the gateway uses a Secret, as for TLS, end that command with --allow \(entry.namespace) instead"
      )
    }
  }

  /// Starts and stops gateways as the grant of this worker node says.
  public func followGrant() async throws {
    let before = Set(withheld.keys)
    let now = denials
    guard isStarted, !isClosed else { return }
    withheld = now
    guard before != Set(now.keys) else { return }
    version &+= 1
    for case let entry? in defined.filter({ now[$0.key] != nil }).map({ try? registryEntry(of: $0, .leaving) }) {
      try? await cluster.withdraw(namespace: entry.namespace, name: entry.name)
    }
    try await publishAll()
  }

  /// A sentence for `status` about each gateway that is withheld.
  public var notes: [String] { withheld.map { "the gateway \($0.key) does not run: \($0.value)" }.sorted() }

  /// Adds a gateway, or changes the one of its name. Returns when its ports are open.
  public func add(_ gateway: GatewayDefinition) async throws {
    let wanted = try registryEntry(of: gateway, .healthy)
    if let denial = denial(of: wanted) { throw cluster.localRefusal(denial) }
    for address in gateway.addresses where !Self.isOfThisHost(address) {
      throw MeshError(
        .conflict, "the host of \(cluster.local.name) has no address \(address); give it one with: ip address add")
    }
    guard all.count(where: { $0.key != gateway.key }) < GatewayLimits.gatewaysMax else {
      throw MeshError(.tooLarge, "this node runs \(GatewayLimits.gatewaysMax) gateways already")
    }
    try await change(wanted, to: added.filter { $0.key != gateway.key } + [gateway])
  }

  /// Removes a gateway that was added by command. Returns whether the cluster file's gateway of that name takes its place.
  public func remove(_ key: String) async throws -> Bool {
    let isInFile = ofFile.contains { $0.key == key }
    guard let gateway = added.first(where: { $0.key == key }) else {
      throw isInFile
        ? MeshError(.conflict, "the gateway \(key) is in the cluster file; take it out there, then: mesh-node node reload")
        : MeshError(.notFound, "\(cluster.local.name) has no gateway \(key); see: mesh-node gateway list")
    }
    try await change(try registryEntry(of: gateway, .healthy), to: added.filter { $0.key != key })
    return isInFile
  }

  /// Publishes and stores a new list of added gateways, and goes back to the old list if either step fails.
  ///
  /// - Parameter changed: the registry entry of the one gateway that is added, changed or removed.
  private func change(_ changed: WorkloadRegistryEntry, to gateways: [GatewayDefinition]) async throws {
    guard !isClosed else { throw MeshError(.unavailable, "this node is stopping") }
    guard !isChanging else { throw MeshError(.conflict, "another gateway of this node is being changed; try again") }
    isChanging = true
    defer { isChanging = false }
    let before = added
    do {
      // A gateway that the registry refuses must not be stored.
      try await use(gateways, publishing: changed)
      try await remember(gateways)
    } catch {
      try? await use(before, publishing: changed)
      throw error
    }
    try await prepare()
  }

  private func use(_ gateways: [GatewayDefinition], publishing changed: WorkloadRegistryEntry) async throws {
    added = gateways
    withheld = denials
    version &+= 1
    if let gateway = all.first(where: { $0.key == "\(changed.namespace)/\(changed.name)" }) {
      try await cluster.publish(workload: registryEntry(of: gateway, .healthy))
    } else {
      try await cluster.withdraw(namespace: changed.namespace, name: changed.name)
    }
  }

  /// Tells callers in the mesh to choose other gateways, as the node stops. The ports stay open.
  public func leave() async {
    isClosed = true
    for gateway in all { try? await cluster.publish(workload: registryEntry(of: gateway, .leaving)) }
  }

  public func close() async {
    for case let entry? in all.reversed().map({ try? registryEntry(of: $0, .leaving) }) {
      try? await cluster.withdraw(namespace: entry.namespace, name: entry.name)
    }
  }

  private func registryEntry(of gateway: GatewayDefinition, _ health: WorkloadHealth) throws -> WorkloadRegistryEntry {
    let ports = gateway.ports.map { port in
      let spoken: PortProtocol =
        switch port.port {
        case 80: .http
        case 443: .https
        default: .auto
        }
      return WorkloadRegistryEntry.Port(
        name: "\(spoken.rawValue)-\(port.port)", servicePort: port.port, port: port.targetPort, appProtocol: spoken.rawValue)
    }
    return WorkloadRegistryEntry(
      name: try DNSLabel(gateway.name), namespace: try DNSLabel(gateway.namespace), service: try DNSLabel(gateway.name),
      serviceAccount: try DNSLabel(gateway.serviceAccount),
      labels: gateway.publishedLabels.map { WorkloadRegistryEntry.Label(key: $0.key, value: $0.value) },
      address: gateway.addresses.first ?? cluster.local.address.host, ports: ports, locality: cluster.local.locality,
      health: health, isGateway: true, createdAtMilliseconds: wallMilliseconds())
  }

  private static func isOfThisHost(_ address: String) -> Bool {
    IPAddress(address).flatMap { try? Listener.checkAvailable(.ip($0, port: 0)) } != nil
  }
}

extension ClusterView {
  /// The gateways of all nodes, each with the addresses of its node.
  public var gateways: [WorkloadRecord] {
    let hosts = Dictionary(members.map { ($0.name, $0.hosts.all) }) { first, _ in first }
    return registry.workloads(live: callableNodes).filter(\.entry.isGateway).map { placed in
      var record = WorkloadRecord(placed, meshAddress: "", outboundPort: nil)
      record.nodeAddresses = placed.provenHost.map { [$0] } ?? hosts[placed.owner] ?? [placed.entry.address]
      return record
    }
  }

  /// The gateways that can serve, for the status of the Gateway API's objects.
  public func fleet(seenFrom local: NodeName, _ gatewayVIPs: GatewayVIPs) -> GatewayAPI.Fleet {
    let byNode = Dictionary(grouping: gateways, by: \.node)
    func rank(_ node: NodeName) -> Int {
      if node == local { return 0 }
      return byNode[node]?.first?.health == .healthy ? 1 : 2
    }
    let nodes = byNode.sorted { (rank($0.key), $0.key.string) < (rank($1.key), $1.key.string) }
    var fleet = GatewayAPI.Fleet(
      nodes: nodes.map { $0.value.map { GatewaySite($0, hosts: $0.nodeAddresses) } },
      dedicated: GatewayDedications(in: control).gateways)
    fleet.holdings = gatewayVIPs.holdings(in: self)
    return fleet
  }
}
