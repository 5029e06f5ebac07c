import MeshObjects
import Primitives
import SnapshotModel

/// Applies listener settings for hosts created by the `expose` command. It finds them by label.
struct ExposedListeners {
  let objects: ConfigStore
  let topology: GatewayAPI.Topology?
  let logins: LoginAttachments?

  func apply(to listeners: inout [GatewayListener]) {
    let orphans = listeners.isEmpty ? [] : orphans
    for index in listeners.indices where !listeners[index].table.ports.isEmpty {
      for route in orphans { close(route, at: &listeners[index]) }
      let gateways = listeners[index].keys.compactMap { objects[$0]?.stored.object }
      guard listeners[index].role.isHTTPS, let exposed = gateways.first(where: Exposure.hasWritten) else { continue }
      bindLists(of: exposed.key, in: &listeners[index].access.requests)
    }
  }

  // MARK: Missing Gateways

  /// The routes created by `expose` whose Gateway was later deleted manually.
  private var orphans: [GatewayAPI.Topology.Route] {
    (topology?.routes ?? []).filter { route in
      // `expose` gives a route and its only Gateway the same name.
      let gateway = ObjectKey(kind: .kubernetesGateway, namespace: route.key.namespace, name: route.key.name)
      guard route.common.parents.map(\.name) == [gateway.name], objects[gateway] == nil else { return false }
      guard topology?.teams.contains(gateway.namespace) == false, let stored = objects[route.key]?.stored else { return false }
      return Exposure.hasWritten(stored.object)
    }
  }

  /// Stops a wildcard listener from serving the host, unless the host's own namespace has a route for it there.
  private func close(_ route: GatewayAPI.Topology.Route, at listener: inout GatewayListener) {
    for host in route.common.hostnames {
      let names = listener.hostNames.filter { HostName.covers($0, host) }
      if names.isEmpty || names.contains(host) { continue }
      guard let index = listener.table.ports[0].owner(of: host) else {
        let name = "\(host):\(listener.port)"
        listener.table.ports[0].append(name: name, domains: [host], content: Lazy(HostRoutes([])))
        continue
      }
      if listener.table.ports[0].virtualHosts[index].routes.first?.origin?.namespace == route.key.namespace { continue }
      listener.table.ports[0].replaceRoutes(at: index, with: Lazy(HostRoutes([])))
    }
  }

  // MARK: Lists of users and addresses

  /// Adjusts the DENY rules in which `expose` stores a Gateway's allowlists. At an Istio Gateway the rules lose their host
  /// conditions, so that they cover all of its names. The list of users is limited to the users of the Gateway's identity provider.
  private func bindLists(of gateway: ObjectKey, in policies: inout AuthorizationPolicies) {
    guard let rules = policies.deny?.rules else { return }
    let users = HostPolicy.users.key(at: gateway)
    let lists = [users, HostPolicy.sources.key(at: gateway)]
    let hasProvider = logins?.login(of: gateway).flatMap { logins?.logins[$0].oidc } != nil
    let bound = rules.map { written in
      let key = ObjectKey(kind: .authorizationPolicy, namespace: written.origin.namespace, name: written.origin.policy)
      guard lists.contains(key) else { return written }
      var rule = written
      if gateway.kind == .gateway { rule.operations = rule.operations.map { $0.filter { $0.attribute != .host } } }
      if key == users, hasProvider { rule.conditions.append(.isUserOfProvider(in: gateway.namespace)) }
      return rule
    }
    policies.deny = AuthorizationRules(bound)
  }
}

extension AttributeTest {
  /// Matches only identity provider users. Open routes have no principal, and password or API key ones have a policy prefix.
  fileprivate static func isUserOfProvider(in namespace: String) -> AttributeTest {
    AttributeTest(.requestPrincipal, any: [.present], none: [.prefix(Array("\(namespace)/".utf8))])
  }
}
