import MeshObjects
import Primitives
import SnapshotModel

/// Attaches login policies (Envoy Gateway's SecurityPolicy) to the listeners of this node's gateways.
struct LoginCompiler: Sendable {
  /// An object of `LoginAttachments.kinds`, or a RequestAuthentication, has changed.
  var isStale: Bool = true
  /// Nil while there is no SecurityPolicy.
  private(set) var attachments: LoginAttachments?
  private(set) var findings: [Finding] = []
  private(set) var secretParameters: [SecretParameter] = []
  /// All stored objects, set while crash recovery (a safe start) withholds some of them from the compiler.
  var stored: [StoredObject] = [] { didSet { isStale = true } }
  /// The identity headers of all login policies, including excluded ones, since applications still trust those headers.
  private var headers: [LoginHeaders] = []
  /// The settings common to all listeners. Unchanged values keep their storage, so snapshot comparison skips them.
  private var common = GatewayLogins()

  /// Reads the login policies again if they have changed, with the headers and query parameters that they reserve.
  mutating func update(_ objects: inout ConfigStore, _ settings: MeshSettings) {
    guard isStale else { return }
    attachments = nil
    findings = []
    secretParameters = []
    headers = []
    isStale = false
    guard objects.kinds.contains(.securityPolicy) || stored.contains(where: { $0.key.kind == .securityPolicy }) else { return }
    let all: [VersionedObject] =
      objects.oldestFirst(LoginAttachments.kinds) + [objects[MeshConfiguration.key]].compactMap(\.self)
    let attachments = LoginAttachments(all.map(\.stored), teams: settings.teams)
    self.attachments = attachments
    if common.all != attachments.logins { common.all = attachments.logins }
    if common.targets != attachments.targets { common.targets = attachments.targets }
    findings = attachments.findings
    // Skip the Secrets: they name no headers, and one of them may have crashed the node.
    let includingWithheld = LoginAttachments(stored.filter { $0.key.kind != .secret }, teams: settings.teams)
    secretParameters = (attachments.logins + includingWithheld.logins).flatMap { login in
      (login.apiKeys?.places ?? []).compactMap { place -> SecretParameter? in
        guard case .query(let name) = place else { return nil }
        return SecretParameter(name: name, namespace: settings.confines(login) ? login.namespace : nil)
      }
    }.removingRepeats()
    headers = [
      LoginHeaders(attachments, tokens: objects.oldestFirst([.requestAuthentication]).map(\.stored), settings),
      LoginHeaders(includingWithheld, tokens: stored.sorted(by: StoredObject.isOlder), settings),
    ].filter { !$0.isEmpty }
  }

  /// Gives each HTTP listener its logins and reserved headers, and returns the conflicts between logins. An Envoy gateway
  /// cannot log users in, so its protected routes are closed instead. Call this after everything else that changes routes or
  /// access.
  ///
  /// - Parameter record: returns the gateway workload of a listener.
  func apply(
    to listeners: inout [GatewayListener], _ objects: ConfigStore, _ topology: GatewayAPI.Topology?, _ settings: MeshSettings,
    record: (GatewayListener) -> WorkloadRecord
  ) -> [Finding] {
    guard let attachments else { return [] }
    // Include the placeholder for a login excluded after a crash (it has a `problem`), as the real one may have set cookies.
    let hasHeadersOrCookies: Bool = !headers.isEmpty || attachments.logins.contains { $0.oidc != nil || $0.problem != nil }
    var conflicts: [Finding] = []
    // Cache by Gateway: each server of an Istio Gateway may become a listener, and all of them share the same hosts.
    var ofIstio: [[ObjectKey]: [GatewayLogins.Site]] = [:]
    let byGateway = attachments.loginsByGateway
    let served = Dictionary(grouping: topology?.listeners.filter(\.isServed) ?? [], by: \.gateway)
    for index in listeners.indices where !listeners[index].table.ports.isEmpty {
      let listener: GatewayListener = listeners[index]
      let gateways = listener.keys
      var logins = common
      let workload: WorkloadRecord = record(listener)
      let place = LoginListener(gateways: gateways, namespace: workload.namespace, settings: settings)
      logins.used = place.logins(in: byGateway)
      if logins.used.isEmpty, !hasHeadersOrCookies { continue }
      logins.teams = settings.teams
      logins.guests = Set(logins.used.filter { place.isGuest(attachments.logins[$0]) })
      var reserved: [String: GatewayLogins.ReservedHeader] = [:]
      for source in headers { source.reserve(in: &reserved, at: place) }
      logins.reservedHeaders = reserved.sorted { $0.key < $1.key }.map(\.value)
      let hasGatewayAPIGateways: Bool = !listener.classes.isEmpty
      if let topology, hasGatewayAPIGateways, !logins.used.isEmpty {
        let site = GatewaySite(workload, hosts: [settings.localAddress, settings.secondAddress].compactMap(\.self))
        logins.sites = attachments.sites(of: gateways.flatMap { served[$0] ?? [] }, at: listener, of: site, topology)
      }
      if listener.hasIstioGateways, !logins.used.isEmpty {
        let sites = ofIstio[gateways] ?? gateways.flatMap { attachments.sites(ofIstio: $0, objects) }
        ofIstio[gateways] = sites
        logins.sites += sites
      }
      conflicts += attachments.conflicts(among: logins.sites, at: listener.port)
      let isOwnProxy: Bool = XDSRole(labels: workload.labels) == nil
      if isOwnProxy {
        listeners[index].use(logins)
      } else if !logins.used.isEmpty {
        listeners[index].table.close(because: "this gateway is an Envoy, which cannot log users in") { [logins] route, host in
          logins.login(of: route.origin, at: host) != nil
        }
      }
    }
    return conflicts
  }
}

extension LoginAttachments {
  /// The indices of the active logins, keyed by the Gateways that they protect.
  var loginsByGateway: [ObjectKey: [Int]] {
    var found: [ObjectKey: [Int]] = [:]
    for index in policies.indices where !logins[index].isOpen {
      for gateway in policies[index].gateways { found[gateway, default: []].append(index) }
    }
    return found
  }

  /// Reports Gateways that serve the same routes on the same host and port, but admit different users.
  fileprivate func conflicts(among sites: [GatewayLogins.Site], at port: UInt16) -> [Finding] {
    var first: [String: GatewayLogins.Site] = [:]
    var found: [Finding] = []
    for site in sites {
      guard let index = site.login, !logins[index].isOpen else { continue }
      guard let other = first[site.host], let rival = other.login else {
        first[site.host] = site
        continue
      }
      if logins[index].admitsTheSame(as: logins[rival]) || site.routes.isDisjoint(with: other.routes) { continue }
      found.append(
        Finding(
          severity: .warning, code: Finding.Code.login, object: policies[index].key.description, path: .spec,
          reason: "the Gateway of the \(policies[rival].key) serves the same routes for \(site.host) at port \(port), "
            + "so they answer 500", hint: "bind each route to one of the two Gateways, or give them different hosts"))
    }
    return found
  }

  fileprivate func sites(ofIstio key: ObjectKey, _ objects: ConfigStore) -> [GatewayLogins.Site] {
    guard case .gateway(let gateway)? = objects[key]?.stored.object.spec else { return [] }
    let hosts: Set<String> = Set(gateway.servers.flatMap(\.hosts).map { ServerHost($0, namespace: key.namespace).host })
    return hosts.sorted().map {
      GatewayLogins.Site(host: $0, routes: routes[key] ?? [], login: login(of: key), isIsolated: false)
    }
  }

  fileprivate func sites(
    of served: [GatewayAPI.ServedListener], at opened: GatewayListener, of site: GatewaySite, _ topology: GatewayAPI.Topology
  ) -> [GatewayLogins.Site] {
    served.filter { listener in
      guard listener.spec.protocol == (opened.role.isHTTPS ? "HTTPS" : "HTTP")
      else { return false }
      let port: UInt16 = topology.placements[listener.gateway]?.port(listener.spec.port, at: site) ?? listener.spec.port
      // Each HTTPS listener is compiled separately, so it must also match by server name.
      return port == opened.port
        && (!opened.role.isHTTPS || opened.serverNames == [ServerNamePattern(listener.spec.hostname ?? "*")])
    }.map { listener in
      GatewayLogins.Site(
        host: listener.spec.hostname ?? "*", routes: routes[listener.gateway] ?? [],
        login: login(of: listener.owner, listener: listener.spec.name), isIsolated: true)
    }
  }
}

extension SnapshotCompiler {
  /// The logins of all gateways in the mesh, from the last compilation.
  public var allLogins: [Login] { logins.attachments?.logins ?? [] }

  /// Sets all stored objects while crash recovery (a safe start) withholds some from the compiler. Pass none afterwards.
  public mutating func use(stored objects: [StoredObject]) { logins.stored = objects }
}
