import Primitives
import SnapshotModel

/// Configuration that lets in more callers than it seems to.
enum ExposureAnalysis {
  static let analyzers = [
    Analyzer("k8sgateway.SharedPortAnalyzer", "Gateways whose routes are reachable at each other's address", sharedPorts),
    Analyzer("authz.TrustDomainAliasAnalyzer", "authorities of others whose accounts count as the mesh's own", aliases),
    Analyzer(
      "multicluster.ServiceExportAnalyzer", "rules that admit callers of other sites to exported services", ExportAnalysis.run),
  ]

  // MARK: Gateways

  private struct Listener {
    /// A Gateway or a ListenerSet.
    let owner: AnalyzedResource
    let position: Int
    let gateway: AnalyzedResource
    let addresses: Set<String>
    /// The host name, if the `expose` command created this listener.
    let exposedHost: String?

    /// Whether two listeners share an address. A Gateway that requests no address listens on those of all nodes.
    func sharesAddress(with other: Listener) -> Bool {
      addresses.isEmpty || other.addresses.isEmpty || !addresses.isDisjoint(with: other.addresses)
    }

    /// Whether sharing an address is intended, as it is between hosts created by `expose`, which are all public.
    func isMeantToShare(with other: Listener) -> Bool {
      guard let own = exposedHost, let others = other.exposedHost else { return false }
      return own != others
    }
  }

  @Sendable private static func sharedPorts(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for (port, listeners) in listenersByPort(input).sorted(by: { $0.key < $1.key }) {
      var reportedOwners: Set<String> = []
      for own in listeners where reportedOwners.insert(own.owner.label).inserted {
        let other = listeners.first {
          $0.gateway.fullName != own.gateway.fullName && own.sharesAddress(with: $0) && !own.isMeantToShare(with: $0)
        }
        guard let other else { continue }
        report.add(
          Code.sharedGatewayPort, own.owner, at: (.spec / "listeners")[own.position] / "port",
          "port \(port) has the same address as that of the Gateway \(other.gateway.fullName), so whoever reaches one reaches "
            + "the routes of both; of two TLS listeners for one host name only the older is served. Give each its own port, an "
            + "AuthorizationPolicy with targetRefs, or its own address: \(command(for: own.gateway)) --address ADDRESS")
      }
    }
  }

  private static func command(for gateway: AnalyzedResource) -> String {
    let isPlain = NameForm.isLabel(gateway.name) && NameForm.isLabel(gateway.namespace)
    return "mesh-node gateway add --for " + (isPlain ? "\(gateway.name) -n \(gateway.namespace)" : "GATEWAY")
  }

  /// The addresses that a Gateway asks for; nil when it has gateways of its own, which share no port with others.
  private static func sharedAddresses(of gateway: AnalyzedResource, _ input: AnalysisInput) -> [String]? {
    func isOwn(_ namespace: String, _ labels: [String: String]) -> Bool {
      namespace == gateway.namespace && GatewayLabels.isNamed(labels) && labels[GatewayLabels.gatewayName] == gateway.name
    }
    if input.gateways.contains(where: { isOwn($0.namespace, $0.labels) }) { return nil }
    if input.pods.contains(where: { isOwn($0.namespace, $0.labels) }) { return nil }
    return gateway.spec["addresses"].items.compactMap { $0["value"].text }.filter { !$0.isEmpty }
  }

  private static func listenersByPort(_ input: AnalysisInput) -> [Int: [Listener]] {
    let sets = input.all("ListenerSet").compactMap { set in
      let parent = set.spec["parentRef"]
      return input.find(.kubernetesGateway, parent["name"].text ?? "", from: parent["namespace"].text ?? set.namespace)
        .map { (set, $0) }
    }
    var found: [Int: [Listener]] = [:]
    for (owner, gateway) in input.all(.kubernetesGateway).map({ ($0, $0) }) + sets where isServed(gateway, input) {
      guard let addresses = sharedAddresses(of: gateway, input) else { continue }
      let isExposed = owner.labels[Exposure.label.key] == Exposure.label.value
      for (position, listener) in owner.spec["listeners"].items.enumerated() where listener["protocol"].text != "UDP" {
        guard let port = listener["port"].number else { continue }
        found[port, default: []].append(
          Listener(
            owner: owner, position: position, gateway: gateway, addresses: Set(addresses.map(AddressForm.canonical)),
            exposedHost: isExposed ? listener["hostname"].text : nil))
      }
    }
    return found
  }

  private static func isServed(_ gateway: AnalyzedResource, _ input: AnalysisInput) -> Bool {
    gateway.object?.foreignClass { input.find($0)?.object } == nil
  }

  // MARK: Trust domains

  @Sendable private static func aliases(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard let mesh = input.all("ConfigMap").first(where: { $0.label == MeshConfiguration.key.description }) else { return }
    let authorities = input.meshConfig["caCertificates"].items
    let path = FieldPath.root / "data" / MeshConfiguration.dataKey / "trustDomainAliases"
    for (index, alias) in input.meshConfig["trustDomainAliases"].texts.enumerated()
    where authorities.contains(where: { $0["trustDomains"].texts.isEmpty || $0["trustDomains"].texts.contains(alias) }) {
      report.add(
        Code.foreignAlias, mesh, at: path[index],
        "\(alias.prefix(80)) is an alias with an authority of its own, so a rule for an account or namespace of this mesh also "
          + "admits the one of that name in \(alias.prefix(80)), and no rule tells them apart; for a partner, remove the alias, "
          + "name its domain in caCertificates[].trustDomains and write a ServiceExport for each service that it may call")
    }
  }
}
