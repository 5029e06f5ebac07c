import MeshObjects
import Primitives
import SnapshotModel

/// Gives the listeners of this node's gateways their logins.
struct LoginCompiler: Sendable {
  /// An object of `LoginAttachments.kinds` has changed.
  var isStale: Bool = true
  /// Nil while there is no SecurityPolicy.
  private(set) var attachments: LoginAttachments?
  private(set) var findings: [Finding] = []

  mutating func update(_ objects: inout ConfigStore, _ settings: MeshSettings) {
    guard isStale else { return }
    self = LoginCompiler(isStale: false)
    guard objects.kinds.contains(.securityPolicy) else { return }
    let all: [VersionedObject] =
      objects.oldestFirst(LoginAttachments.kinds) + [objects[MeshConfiguration.key]].compactMap(\.self)
    attachments = LoginAttachments(all.map(\.stored), teams: settings.teams)
    findings = attachments?.findings ?? []
  }

  /// After everything else that changes routes or access.
  ///
  /// - Parameter record: of a listener's gateway workload.
  func apply(
    to listeners: inout [GatewayListener], _ objects: ConfigStore, _ topology: GatewayAPI.Topology?, _ settings: MeshSettings,
    record: (GatewayListener) -> WorkloadRecord
  ) {
    guard let attachments else { return }
    for index in listeners.indices where !listeners[index].table.ports.isEmpty {
      let listener: GatewayListener = listeners[index]
      let kind: ObjectKind = listener.classes.isEmpty ? .gateway : .kubernetesGateway
      let gateways: [ObjectKey] = listener.gateways.map { name in
        ObjectKey(kind: kind, namespace: String(name.prefix { $0 != "/" }), name: String(name.drop { $0 != "/" }.dropFirst()))
      }
      var logins: GatewayLogins = GatewayLogins()
      logins.used = attachments.policies.indices.filter {
        !attachments.logins[$0].isOpen && !attachments.policies[$0].gateways.isDisjoint(with: gateways)
      }
      if logins.used.isEmpty { continue }
      let workload: WorkloadRecord = record(listener)
      (logins.all, logins.targets, logins.isolatesHosts) = (attachments.logins, attachments.targets, kind == .kubernetesGateway)
      logins.guests = Set(
        logins.used.filter { login in
          let namespace: String = attachments.policies[login].key.namespace
          return PolicySelection(settings).isolates(namespace) && namespace != settings.rootNamespace
            && namespace != workload.namespace && !gateways.contains { $0.namespace == namespace }
        })
      if let topology, kind == .kubernetesGateway {
        let site: GatewaySite = GatewaySite(
          workload, hosts: [settings.localAddress, settings.secondAddress].compactMap(\.self))
        logins.sites = attachments.sites(of: gateways, at: listener, of: site, topology)
      } else {
        logins.sites = gateways.flatMap { attachments.sites(ofIstio: $0, objects) }
      }
      if XDSRole(labels: workload.labels) == nil {
        listeners[index].access.logins = logins
        for own in listener.accessByGateway.indices { listeners[index].accessByGateway[own].logins = logins }
      } else {
        Self.closeGuardedRoutes(of: &listeners[index].table, logins)
      }
    }
  }

  /// An Envoy has neither the cookies' key nor the Secrets.
  private static func closeGuardedRoutes(of table: inout RouteTable, _ logins: GatewayLogins) {
    let refusal: RouteAction = .directResponse(
      status: 500, body: Array("this gateway is an Envoy, which cannot log users in\n".utf8))
    for port in table.ports.indices {
      for (index, host) in table.ports[port].virtualHosts.enumerated() {
        var closed: VirtualHost = host
        closed.content = Lazy {
          HostRoutes(
            host.routes.map { route in
              guard logins.login(of: route.origin, at: host.domains.first ?? "*") != nil else { return route }
              return Route(name: route.name, origin: route.origin, matches: route.matches, action: refusal)
            })
        }
        table.ports[port].virtualHosts.replace(at: index, with: closed)
      }
    }
  }
}

extension LoginAttachments {
  fileprivate func sites(ofIstio key: ObjectKey, _ objects: ConfigStore) -> [GatewayLogins.Site] {
    guard case .gateway(let gateway)? = objects[key]?.stored.object.spec else { return [] }
    let hosts: Set<String> = Set(gateway.servers.flatMap(\.hosts).map { ServerHost($0, namespace: key.namespace).host })
    return hosts.sorted().map { GatewayLogins.Site(host: $0, routes: routes[key] ?? [], login: login(of: key)) }
  }

  fileprivate func sites(
    of gateways: [ObjectKey], at opened: GatewayListener, of site: GatewaySite, _ topology: GatewayAPI.Topology
  ) -> [GatewayLogins.Site] {
    topology.listeners.filter { listener in
      guard listener.isServed, gateways.contains(listener.gateway),
        listener.spec.protocol == (opened.role.isHTTPS ? "HTTPS" : "HTTP")
      else { return false }
      let port: UInt16 = topology.placements[listener.gateway]?.port(listener.spec.port, at: site) ?? listener.spec.port
      // Each listener of HTTPS is opened by itself.
      return port == opened.port
        && (!opened.role.isHTTPS || opened.serverNames == [ServerNamePattern(listener.spec.hostname ?? "*")])
    }.map { listener in
      GatewayLogins.Site(
        host: listener.spec.hostname ?? "*", routes: routes[listener.gateway] ?? [],
        login: login(of: listener.gateway, listener: listener.owner == listener.gateway ? listener.spec.name : nil))
    }
  }
}

extension SnapshotCompiler {
  /// Those of all gateways of the mesh, as compiled last.
  public var allLogins: [Login] { logins.attachments?.logins ?? [] }
}
