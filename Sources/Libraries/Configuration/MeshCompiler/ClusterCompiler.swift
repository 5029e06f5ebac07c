import MeshObjects
import Primitives
import SnapshotModel

/// Compiles upstream clusters from DestinationRules. All clusters share one instance.
final class ClusterCompiler: Sendable {
  private let settings: MeshSettings
  private let policies: TrafficPolicyCompiler

  init(settings: MeshSettings) {
    self.settings = settings
    policies = TrafficPolicyCompiler(settings: settings)
  }

  /// `PassthroughCluster`: the request's own destination.
  var passthrough: Cluster {
    Cluster(
      name: "PassthroughCluster", service: nil, host: "", port: 0, subset: nil, protocol: .auto,
      discovery: .originalDestination, endpoints: [], loadBalancer: LoadBalancerPolicy(algorithm: .passthrough),
      connectionPool: policies.connectionPool(nil), outlierDetection: nil, tls: .disabled, destinationRule: nil)
  }

  /// Compiles one cluster: collects the port's endpoints, narrows them to the subset, ranks them, and adds the traffic policy.
  func cluster(_ input: ClusterInput) -> Cluster {
    let entry = input.key.isUDP ? input.entry.overUDP : input.entry
    let port = entry.service.ports.firstIndex { $0.number == input.key.port }
    let servicePort = port.map { entry.service.ports[$0] } ?? Service.Port(number: input.key.port, name: "", protocol: .auto)
    let subset = input.key.subset.flatMap { input.rule?.subset($0) }
    let blocks = TrafficPolicyCompiler.blocks(input.rule, subset: subset, port: servicePort.number)
    let endpoints = EndpointCompiler(
      members: input.members, addresses: input.addresses, trustDomain: settings.trustDomain)
    var members =
      port.map { endpoints.endpoints(of: entry, port: $0) } ?? endpoints.endpoints(of: entry, undeclaredPort: input.key.port)
    members.removeAll { member in
      // A loopback address means another host on each node, so an endpoint may name the one node that calls it.
      member.endpoint.place.workload == nil
        && member.labels[Exposure.nodeLabel].map { $0 != settings.snapshot.localNode.string } == true
    }
    var clientLabels: [String: String] = input.client.labels
    let spansSites: Bool = members.contains { $0.site != nil }
    let subsetNamesSite: Bool = subset?.labels[RemoteSite.label] != nil
    if spansSites || subsetNamesSite {
      labelWithOwnSite(&clientLabels, &members, of: entry)
      let mayCallGuestSites: Bool = entry.span?.isOfGuests == true || subsetNamesSite
      if !mayCallGuestSites { members.removeAll { $0.site?.relation == .guest } }
    }
    Self.narrow(&members, to: subset, of: entry)
    if blocks.tls?.mode == .istioMutual, let name = blocks.tls?.sni {
      for index in members.indices { members[index].endpoint.askGateway(for: name) }
    }
    let outlier = policies.outlierDetection(blocks.outlierDetection)
    let locality = LocalityPriority(
      client: settings.localLocality, clientLabels: clientLabels,
      setting: blocks.loadBalancer?.locality ?? (entry.distribution == nil ? settings.locality : nil),
      prefersSameNode: entry.distribution == .sameNode)
    let followsTrafficDistribution: Bool = entry.distribution != nil && blocks.loadBalancer?.locality == nil
    let failsOver: Bool = outlier != nil || followsTrafficDistribution
    var cluster = Cluster(
      name: input.name, service: input.service, host: entry.service.host, port: servicePort.number, subset: subset?.name,
      protocol: entry.service.declaration(of: servicePort), discovery: EndpointCompiler.discovery(of: entry),
      endpoints: spansSites
        ? SitePriority(locality: locality).apply(to: members, failsOver: failsOver)
        : locality.apply(to: members, failsOver: failsOver),
      loadBalancer: policies.loadBalancer(blocks.loadBalancer, isSticky: entry.isSticky),
      connectionPool: policies.connectionPool(
        blocks.connectionPool, budget: subset?.trafficPolicy?.retryBudget ?? input.rule?.trafficPolicy?.retryBudget),
      outlierDetection: outlier,
      tls: input.key.backendTLS ?? policies.tls(blocks.tls, entryNames: entry.subjectAltNames),
      destinationRule: input.rule?.name)
    completeIstioMutual(of: &cluster, blocks, entry)
    if subset == nil { cluster.release = entry.release?.split }
    cluster.proxyProtocol = subset?.trafficPolicy?.proxyProtocol ?? input.rule?.trafficPolicy?.proxyProtocol
    if cluster.discovery == .originalDestination, let port, case .entry(let written) = entry.source {
      cluster.resolvesRequestedName = written.resolution == .dynamicDNS
      if case .int(let target)? = entry.targets[port] { cluster.targetPort = UInt16(clamping: target) }
    }
    for setting in input.key.patches { cluster.apply(setting) }
    if input.key.isUDP { cluster.keepToUDP(pool: policies.connectionPool(nil)) }
    return cluster
  }

  /// Labels the client and the local endpoints with this site, so that subsets and priorities can tell the sites apart.
  private func labelWithOwnSite(
    _ clientLabels: inout [String: String], _ members: inout [EndpointCompiler.Labelled], of entry: ServiceCatalog.Entry
  ) {
    let ownSiteLabel: [String: String] = [RemoteSite.label: entry.span?.ownSite?.string ?? settings.snapshot.cluster]
    clientLabels.merge(ownSiteLabel) { written, _ in written }
    for index in members.indices { members[index].labels.merge(ownSiteLabel) { written, _ in written } }
  }

  /// Keeps the endpoints of the subset and of the service's release, and falls back on those of last resort.
  private static func narrow(
    _ members: inout [EndpointCompiler.Labelled], to subset: DestinationRule.Subset?, of entry: ServiceCatalog.Entry
  ) {
    if let subset { members = members.filter { Labels.match(subset.labels, $0.labels) } }
    if let release = entry.release { members = release.endpoints(among: members, isSubset: subset != nil) }
    // Without a healthy endpoint, use those of last resort, unless the service's requests wait for an endpoint.
    if entry.service.endpointWait == nil, !members.contains(where: { $0.endpoint.health == .healthy }) {
      for index in members.indices where members[index].isLastResort { members[index].endpoint.health = .healthy }
    }
  }

  /// Fills in what an ISTIO_MUTUAL rule leaves open: the server name, and the identities to expect.
  private func completeIstioMutual(of cluster: inout Cluster, _ blocks: DestinationRule.Blocks, _ entry: ServiceCatalog.Entry) {
    if case .istioMutual(let name, let names) = cluster.tls {
      let accounts = blocks.tls?.subjectAltNames.isEmpty == true ? identities(writtenFor: entry) : []
      cluster.tls = .istioMutual(
        serverName: name.isEmpty ? Cluster.serverName(host: cluster.host, port: cluster.port, subset: cluster.subset) : name,
        subjectAltNames: names + accounts)
    }
  }

  /// The identities derived from the service accounts of manually configured endpoints.
  private func identities(writtenFor entry: ServiceCatalog.Entry) -> [String] {
    var accounts = Set(entry.written.map(\.serviceAccount))
    for part in entry.parts.isEmpty ? [entry] : entry.parts {
      if case .entry(let written) = part.source { accounts.formUnion(written.endpoints.map(\.serviceAccount)) }
    }
    return accounts.subtracting([""]).sorted().map { "spiffe://\(settings.trustDomain)/ns/\(entry.service.namespace)/sa/\($0)" }
  }
}
