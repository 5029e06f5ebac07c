import MeshObjects
import SnapshotModel

/// Resolves route destinations to clusters.
extension ClusterPool {
  /// Returns a client's cluster for the destination, or nil if the applicable DestinationRule lacks the subset.
  mutating func cluster(service: Int, port: Service.Port, subset: String?, client: ClientScope) -> ClusterIndex? {
    // Only gateways may call a backend created by `expose`, or a workload could bypass the host's access controls.
    if !client.isGateway, catalog.entries[service].service.host.hasSuffix(Exposure.entryDomain) { return nil }
    let rule = rule(forService: service, client: client)
    let definition = subset.flatMap { rule?.subset($0) }
    if subset != nil && definition == nil { return nil }
    let desired = desired(service, port: port, definition, rule, client)
    return byKey[desired.key] ?? add(desired)
  }

  mutating func rule(forService service: Int, client: ClientScope) -> DestinationRuleIndex.Merged? {
    let key = ScopeKey(service: service, client: client)
    if let known = ruleByScope[key] { return known }
    let target = catalog.entries[service].service
    let rule = destinationRules.rule(forHost: target.host, serviceNamespace: target.namespace, client: client)
    ruleByScope[key] = .some(rule)
    return rule
  }

  /// Resolves a route's destination for a client.
  mutating func destination(_ query: DestinationQuery, client: ClientScope) -> DestinationAnswer {
    recorded?.append(query)
    destinationQueries += 1
    if let known = answers[client]?[query] { return known }
    let answer = resolve(query, client)
    if (answers[client]?.count ?? 0) >= CompilerLimits.answersMax { answers[client] = nil }
    answers[client, default: [:]][query] = answer
    return answer
  }

  /// Resolves a destination. Without an explicit port it uses the service's only port, or else the listener's.
  private mutating func resolve(_ query: DestinationQuery, _ client: ClientScope) -> DestinationAnswer {
    guard let service = catalog.index(ofHost: query.host, seenFrom: client.namespace),
      query.isOfVirtualService || isVisible(service, to: client)
    else {
      let name = Self.name(host: query.host, port: query.port ?? query.listenerPort, subset: query.subset)
      return DestinationAnswer(cluster: nil, name: name)
    }
    if query.isUDP { return udpDestination(service: service, port: query.listenerPort, client: client) }
    let target = catalog.entries[service].service
    let keepsPort = target.ports.count != 1 || (target.hasOtherPorts && query.listenerPort == OtherPorts.number)
    let number = query.port ?? (keepsPort ? query.listenerPort : target.ports[0].number)
    let name = Self.name(host: query.host, port: number, subset: query.subset)
    guard let port = target.port(number) else { return DestinationAnswer(cluster: nil, name: name) }
    return DestinationAnswer(cluster: cluster(service: service, port: port, subset: query.subset, client: client), name: name)
  }

  private mutating func udpDestination(service: Int, port: UInt16, client: ClientScope) -> DestinationAnswer {
    let target = catalog.entries[service].service
    let name = Self.name(host: target.host, port: port, subset: nil, isUDP: true)
    guard target.udpPorts.contains(where: { $0.number == port }) else { return DestinationAnswer(cluster: nil, name: name) }
    let desired = desired(service, udpPort: port, rule(forService: service, client: client), client)
    return DestinationAnswer(cluster: byKey[desired.key] ?? add(desired), name: name)
  }

  private func isVisible(_ service: Int, to client: ClientScope) -> Bool {
    let target = catalog.entries[service].service
    return sidecars.scope(of: client)?.admits(target.host, namespace: target.namespace) ?? true
  }

  /// Runs `body` and returns with its result every destination that it resolved.
  mutating func recording<Result>(_ body: (inout ClusterPool) -> Result) -> (result: Result, queries: [DestinationQuery]) {
    let outer = recorded
    recorded = []
    let result = body(&self)
    let found = recorded ?? []
    recorded = outer.map { $0 + found }
    return (result, found)
  }
}
