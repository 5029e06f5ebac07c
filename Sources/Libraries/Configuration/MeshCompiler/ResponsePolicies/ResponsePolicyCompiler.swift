import MeshObjects
import SnapshotModel

/// Gives the HTTP listeners of this node's gateways their BackendTrafficPolicies.
struct ResponsePolicyCompiler {
  private var attachments = ResponsePolicyAttachments([])
  /// An object of `ResponsePolicyAttachments.kinds` has changed.
  var isStale = true

  var findings: [Finding] { attachments.findings }

  /// Gives each HTTP listener a table of the policies of its Gateways, hosts and routes, unless none of them has a policy.
  mutating func apply(
    to listeners: inout [GatewayListener], _ objects: inout ConfigStore, _ topology: GatewayAPI.Topology?, teams: Set<String>,
    site: (_ localWorkload: Int) -> GatewaySite
  ) {
    if isStale {
      let isUsed = !objects.oldestFirst(.backendTrafficPolicy).isEmpty
      attachments = ResponsePolicyAttachments(
        isUsed ? objects.oldestFirst(ResponsePolicyAttachments.kinds).map(\.stored) : [], teams: teams)
      isStale = false
    }
    if attachments.isEmpty { return }
    // Cache by Gateway: each server of an Istio Gateway may become a listener, and all of them share one table.
    var ofIstio: [[ObjectKey]: ResponsePolicyTable?] = [:]
    for (index, listener) in listeners.enumerated() where PatchSite(listener).isHTTP {
      let keys = listener.keys
      if let cached = ofIstio[keys] {
        // A cached nil means that no policy applies to these Gateways.
        if let table = cached { listeners[index].use(table) }
        continue
      }
      let served = topology?.listeners(of: keys, on: listener.port, at: site(listener.localWorkload)) ?? []
      let sections = keys.enumerated().flatMap { position, key -> [ResponsePolicyTable.Section] in
        // Each host name, with the name of its listener if that is the Gateway's own. An Istio server has no such name.
        var hosts = served.filter { $0.gateway == key }.map { ($0.spec.hostname ?? "*", $0.owner == key ? $0.spec.name : nil) }
        if case .gateway(let gateway)? = objects[key]?.stored.object.spec {
          hosts = gateway.servers.flatMap(\.hosts).map { (ServerHost($0, namespace: key.namespace).host, nil) }
        }
        return hosts.map { host, name in
          ResponsePolicyTable.Section(
            gateway: position, hosts: ServerNamePattern(host), policy: attachments.policy(of: key, listener: name))
        }
      }
      let hasRouteWithPolicy = !attachments.gatewaysOfRoutes.isDisjoint(with: keys + served.map(\.owner))
      let fallback = (keys.first { $0.kind == .gateway } ?? keys.first).flatMap { attachments.policy(of: $0) }
      let isUsed = hasRouteWithPolicy || sections.contains { $0.policy != nil }
      let guests: Set<String> = teams.filter { team in keys.contains { $0.namespace != team } }
      let table =
        isUsed ? ResponsePolicyTable(routes: attachments.routes, sections: sections, fallback: fallback, guests: guests) : nil
      if keys.allSatisfy({ $0.kind == .gateway }) { ofIstio.updateValue(table, forKey: keys) }
      if let table { listeners[index].use(table) }
    }
  }
}

extension GatewayListener {
  fileprivate mutating func use(_ table: ResponsePolicyTable) {
    responses = table
    settings.append(.runsBuiltinFilters)
  }
}

extension GatewayAPI.Topology {
  /// The HTTP and HTTPS listeners of these Gateways for which a gateway opens this port.
  fileprivate func listeners(of gateways: [ObjectKey], on port: UInt16, at site: GatewaySite) -> [GatewayAPI.ServedListener] {
    listeners.filter { listener in
      gateways.contains(listener.gateway) && listener.isServed && listener.spec.protocol.hasPrefix("HTTP")
        && placements[listener.gateway]?.port(listener.spec.port, at: site) == port
    }
  }
}
