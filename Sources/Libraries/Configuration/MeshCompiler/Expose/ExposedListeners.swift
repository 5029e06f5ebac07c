import MeshObjects
import Primitives
import SnapshotModel

/// Gives listeners what holds for the hosts of `expose`. It goes by the objects' label, so hosts of earlier versions get it too.
struct ExposedListeners {
  let objects: ConfigStore
  let topology: GatewayAPI.Topology?
  let logins: LoginAttachments?

  func apply(to listeners: inout [GatewayListener]) {
    let orphans = listeners.isEmpty ? [] : orphans
    for index in listeners.indices where !listeners[index].table.ports.isEmpty {
      for route in orphans { close(route, at: &listeners[index]) }
      let gateways = listeners[index].keys.compactMap { objects[$0]?.stored.object }
      let own = gateways.filter(Exposure.hasWritten)
      if own.isEmpty { continue }
      let others = gateways.filter { !Exposure.hasWritten($0) }
      let exposed = others.isEmpty ? ["*"] : own.flatMap(Exposure.hosts)
      listeners[index].exposedHosts = HostSet(exposed, except: others.flatMap(Exposure.hosts))
      if listeners[index].role.isHTTPS { bindLists(of: own[0].key, in: &listeners[index].access.requests) }
    }
  }

  // MARK: Missing Gateways

  /// The routes of hosts whose Gateway was deleted by hand.
  private var orphans: [GatewayAPI.Topology.Route] {
    (topology?.routes ?? []).filter { route in
      let gateway = ObjectKey(kind: .kubernetesGateway, namespace: route.key.namespace, name: route.key.name)
      return route.common.parents.map(\.name) == [gateway.name] && topology?.teams.contains(gateway.namespace) == false
        && objects[gateway] == nil && objects[route.key].map { Exposure.hasWritten($0.stored.object) } == true
    }
  }

  /// Keeps the host from a wildcard's listener, unless its own namespace has given it a route there.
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

  /// The lists hold for every name of their Gateway, and that of users belongs to its login. It is stored as a DENY policy all the
  /// same, because nodes of earlier versions enforce that.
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
  /// An open route yields no principal, and that of a password or an API key begins with the name of its policy.
  fileprivate static func isUserOfProvider(in namespace: String) -> AttributeTest {
    AttributeTest(.requestPrincipal, any: [.present], none: [.prefix(Array("\(namespace)/".utf8))])
  }
}
