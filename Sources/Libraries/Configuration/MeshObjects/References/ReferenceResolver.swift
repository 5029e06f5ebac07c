import Primitives

/// Decides whether the hosts, ports, subsets, delegates and gateways that a route names exist for the clients that follow it.
final class ReferenceResolver {
  private typealias Client = RouteClients.Client

  let directory: ServiceDirectory
  private let index: ConfigurationIndex
  private let clients: RouteClients
  private let teams: Set<String>

  init(_ index: ConfigurationIndex, _ settings: ReferenceRules.Settings, directory: ServiceDirectory) {
    self.directory = directory
    self.index = index
    clients = RouteClients(index, settings, directory)
    teams = settings.teams
  }

  /// Returns the unresolved references of any object. Objects outside `discoverySelectors` have none.
  func problems(of object: MeshObject) -> [UnresolvedReference] {
    let key = object.key
    guard directory.discovered.contains(key) else { return [] }
    switch object.spec {
    case .virtualService: return problems(ofVirtualService: key, DocumentTree(object.tree)["spec"])
    case .ingress(let ingress):
      return WrittenDestination.all(of: ingress).flatMap {
        problems(of: $0, in: key.namespace, for: clients.clientsOfIngresses)
      }
    default:
      guard let route = GatewayAPI.Topology.route(StoredObject(object, created: 0)) else { return [] }
      let all = clients.clients(of: route)
      let ofParents = route.common.parents.enumerated().compactMap { position, parent in
        parent.host(from: key.namespace, domain: directory.domain).flatMap {
          directory.undiscovered($0, in: [parent.namespace ?? key.namespace], at: (.spec / "parentRefs")[position] / "name")
        }
      }
      return ofParents + problems(ofOtherBackends: route)
        + WrittenDestination.all(of: route, domain: directory.domain).flatMap { destination in
          let found = problems(of: destination, in: key.namespace, for: all)
          return found.isEmpty && all.contains(where: \.isGateway) ? missingGrant(for: destination, of: key) : found
        }
    }
  }

  func problems(ofVirtualService key: ObjectKey, _ spec: DocumentTree) -> [UnresolvedReference] {
    guard directory.discovered.contains(key) else { return [] }
    let all = clients.clients(ofVirtualService: key, spec)
    let exportTo = spec["exportTo"].texts
    let ofDestinations = WrittenDestination.all(ofVirtualService: spec).flatMap { destination in
      let matching = clients.clients(all, matching: destination.matches, in: key.namespace)
      return problems(of: destination, in: key.namespace, exportTo: exportTo, for: matching)
    }
    return problems(ofGateways: spec, in: key.namespace) + problems(ofDelegates: spec, in: key.namespace) + ofDestinations
  }

  // MARK: Objects

  private func problems(ofGateways spec: DocumentTree, in namespace: String) -> [UnresolvedReference] {
    let exportTo = clients.exported(spec["exportTo"].texts, from: namespace)
    return spec["gateways"].texts.enumerated().compactMap { position, written -> UnresolvedReference? in
      let name = GatewayName.resolve(written, namespace: namespace)
      let path = (FieldPath.spec / "gateways")[position]
      if name == GatewayName.mesh { return nil }
      guard let gateway = clients.gateway(named: name) else { return .unknown(gateway: name, at: path) }
      guard clients.clients(at: gateway, seeing: exportTo).isEmpty else { return nil }
      return UnresolvedReference(
        subject: .gateway, path: path, reason: "these rules are not exported to the Gateway \(name), which leaves them out",
        hint: "add \(gateway.namespace) to exportTo")
    }
  }

  private func problems(ofDelegates spec: DocumentTree, in namespace: String) -> [UnresolvedReference] {
    spec["http"].items.enumerated().compactMap { position, rule -> UnresolvedReference? in
      guard let name = rule["delegate"]["name"].text else { return nil }
      let key = VirtualService.Delegate(name: name, namespace: rule["delegate"]["namespace"].text ?? "").key(from: namespace)
      var problem = UnresolvedReference(
        subject: .delegate, path: (.spec / "http")[position] / "delegate",
        reason: "the delegate \(key.namespace)/\(key.name) is not found, so this route is left out")
      guard case .virtualService(let target)? = index[key]?.object.spec, target.hosts.isEmpty else { return problem }
      if Visibility.allows(clients.exported(target.exportTo, from: key.namespace), namespace) {
        return directory.undiscovered("the delegate \(key.name)", in: [key.namespace], as: .delegate, at: problem.path)
      }
      if !teams.contains(namespace) { problem.hint = "add \(namespace) to the delegate's exportTo" }
      return problem
    }
  }

  /// Checks the backends that name no host: a ServiceEntry must exist, and any other kind leads nowhere.
  private func problems(ofOtherBackends route: GatewayAPI.Topology.Route) -> [UnresolvedReference] {
    let namespace = route.key.namespace
    return WrittenDestination.references(of: route).compactMap { reference, path in
      guard reference.host(from: namespace, domain: directory.domain) == nil else { return nil }
      guard reference.isServiceEntry, let entry = reference.key(from: namespace) else {
        return UnresolvedReference(
          subject: .backend, path: path / "kind", reason: reference.wrongBackendWords,
          hint: "name a Service; until then no call reaches this backend")
      }
      let mayDescribe = entry.namespace == namespace || !teams.contains(namespace)
      guard mayDescribe, index[entry] == nil else { return nil }
      return UnresolvedReference(
        subject: .backend, path: path / "name", reason: "there is no \(entry)", hint: "until there is one, no call reaches it")
    }
  }

  private func missingGrant(for destination: WrittenDestination, of route: ObjectKey) -> [UnresolvedReference] {
    guard case .backend(let reference, _) = destination.form, let target = reference.namespace, target != route.namespace
    else { return [] }
    for key in index.definitions(of: .scope(.referenceGrant, target)) {
      guard case .referenceGrant(let grant)? = index[key]?.object.spec else { continue }
      if grant.permits(reference, kind: route.kind.documentKind, from: route.namespace) { return [] }
    }
    return [
      UnresolvedReference(
        subject: .grant, path: destination.path / "namespace",
        reason: "no ReferenceGrant in \(target) permits this reference to \(destination.name)",
        hint: "until one does, requests at a gateway get 500")
    ]
  }

  // MARK: Destinations

  /// Returns at most one problem each for the host, port and subset, taken from the first affected client.
  private func problems(
    of destination: WrittenDestination, in namespace: String, exportTo: [String] = [], for all: [Client]
  ) -> [UnresolvedReference] {
    let host = HostName.resolve(destination.name, namespace: namespace, domain: directory.domain)
    let candidates = directory.candidates(for: destination.name, from: namespace, exportTo: exportTo)
    // A route with no clients yet is checked from its own namespace, and only for problems that affect all callers.
    let exportedTo = Visibility.resolve(exportTo, own: namespace, byDefault: ["."]).sorted().map { $0 == "*" ? namespace : $0 }
    let checkedClients = all.isEmpty ? exportedTo.map { Client(namespace: $0) } : all
    var hostProblem: UnresolvedReference?
    var portProblem: UnresolvedReference?
    var subsetProblem: UnresolvedReference?
    for client in checkedClients {
      hostProblem = hostProblem ?? problem(ofGateway: client, destination)
      let (finalHost, named, service) = directory.target(of: host, seenFrom: client.namespace)
      guard let service else {
        hostProblem = hostProblem ?? problem(ofHost: finalHost, destination, in: namespace, for: client)
        continue
      }
      hostProblem =
        hostProblem
        ?? service.aliasTarget.flatMap { directory.undiscovered(host: $0, toldTo: namespace, at: destination.hostPath) }
      hostProblem = hostProblem ?? problem(ofSidecarFor: service, destination, in: namespace, for: client)
      if portProblem == nil {
        portProblem = problem(ofPortAt: service, destination, in: namespace)
        let fitsAnother = portProblem != nil && candidates.contains { problem(ofPortAt: $0, destination, in: namespace) == nil }
        if fitsAnother, finalHost == host, !teams.contains(namespace) {
          portProblem?.hint =
            "callers in \(place(of: client, toldTo: namespace)) use its definition in \(service.namespace); add the port there"
        }
      }
      // For a Gateway API backend that is an alias, the port must also exist on the alias itself.
      if case .backend = destination.form, finalHost != host, let alias = named {
        portProblem = portProblem ?? problem(ofPortAt: alias, destination, in: namespace)
      }
      subsetProblem = subsetProblem ?? problem(ofSubsetAt: service, destination, in: namespace, for: client)
    }
    // A problem is evident if it remains whichever client calls: no candidate defines the host, or the ports of all
    // candidates together do not fit.
    hostProblem?.isEvident = candidates.isEmpty
    if var merged = candidates.first {
      merged.ports = candidates.contains { $0.ports == nil } ? nil : candidates.flatMap { $0.ports ?? [] }.removingRepeats()
      let lenient = problem(ofPortAt: merged, destination, in: namespace)
      let isEvident = lenient != nil && (destination.port != nil || lenient?.code == Code.portSelectorRequired)
      portProblem?.isEvident = isEvident
    }
    if hostProblem != nil, subsetProblem == nil {
      subsetProblem = problem(ofUndefinedSubsetOf: host, destination, in: namespace)
    }
    let hasClients: Bool = !all.isEmpty
    return [hostProblem, portProblem, subsetProblem].compactMap { $0 }.filter { $0.isEvident || hasClients }
  }

  /// A gateway serves a route only if the mesh sees both its workload and its Gateway.
  private func problem(ofGateway client: Client, _ destination: WrittenDestination) -> UnresolvedReference? {
    guard client.isGateway else { return nil }
    let namespaces = [client.namespace] + GatewayName.keys(of: client.gateway).map(\.namespace)
    return directory.undiscovered("the gateway of this route", in: namespaces, at: destination.hostPath)
  }

  private func place(of client: Client, toldTo namespace: String) -> String {
    if client.isGateway { return "the namespace \(client.namespace), where the gateway runs" }
    return client.namespace == namespace || !teams.contains(namespace)
      ? "the namespace \(client.namespace)" : "other namespaces"
  }

  /// Explains why a client finds no service for `host`: it is undiscovered, an endless alias, not exported, or unknown.
  private func problem(
    ofHost host: String, _ destination: WrittenDestination, in namespace: String, for client: Client
  ) -> UnresolvedReference {
    let path = destination.hostPath
    if let problem = directory.undiscovered(host: host, toldTo: namespace, at: path) { return problem }
    let exact = directory.services(named: host)
    if exact.contains(where: { Visibility.allows($0.exportTo, client.namespace) }) {
      return UnresolvedReference(
        subject: .hiddenHost, path: path, reason: "the externalName of \(host) leads in a circle, or over too many Services",
        hint: "name the service itself")
    }
    if !exact.isEmpty, directory.mayDescribe(host, to: namespace) || exact.contains(where: { $0.namespace == namespace }) {
      return .hidden(host: host, from: place(of: client, toldTo: namespace), at: path)
    }
    var problem = UnresolvedReference.unknown(host: host, at: path)
    if let wildcard = directory.services(covering: host).first(where: { Visibility.allows($0.exportTo, client.namespace) }) {
      problem.hint =
        "a destination does not match the wildcard \(wildcard.host): write that, or add this host to a ServiceEntry"
    }
    return problem
  }

  /// A Sidecar that imports a VirtualService imports its destinations with it. That does not hold for the Gateway API.
  private func problem(
    ofSidecarFor service: ServiceDirectory.Definition, _ destination: WrittenDestination, in namespace: String,
    for client: Client
  ) -> UnresolvedReference? {
    guard case .backend = destination.form else { return nil }
    let workloadsWithoutService: Client? = clients.importing(client) { admits in !admits(service.host, service.namespace) }
    guard workloadsWithoutService != nil else { return nil }
    return UnresolvedReference(
      subject: .hiddenHost, path: destination.hostPath,
      reason: "a Sidecar hides \(service.host) from clients in \(place(of: client, toldTo: namespace))",
      hint: "add it to the Sidecar's egress hosts; until then their requests fail")
  }

  private func problem(
    ofPortAt service: ServiceDirectory.Definition, _ destination: WrittenDestination, in namespace: String
  ) -> UnresolvedReference? {
    let host = service.host
    if case .backend(_, isUDP: true) = destination.form {
      guard let port = destination.port, !service.udpPorts.contains(port) else { return nil }
      return UnresolvedReference(
        subject: .port, path: destination.portPath, reason: "\(host) has no UDP port \(port)",
        hint: "write a Service with {port: \(port), protocol: UDP}; until then its share of the datagrams is dropped")
    }
    guard let ports = service.ports else { return nil }
    func listing() -> String {
      guard directory.mayDescribe(host, to: namespace), !ports.isEmpty else { return "" }
      return "its ports are \(UnresolvedReference.listed(ports.sorted().map { String($0) })); "
    }
    let isIngress = if case .ingress = destination.form { true } else { false }
    if let port = destination.port {
      if ports.contains(port) { return nil }
      var problem = UnresolvedReference.unknown(port: port, of: host, at: destination.portPath)
      problem.hint = listing() + "requests get \(isIngress ? 404 : destination.status)"
      return problem
    }
    if ports.count == 1 || isIngress { return nil }
    if ports.isEmpty {
      return UnresolvedReference(
        subject: .port, path: destination.path, reason: "\(host) has no ports", hint: "give the service a port")
    }
    return UnresolvedReference(
      subject: .port, code: Code.portSelectorRequired, path: destination.path, reason: "\(host) has several ports",
      hint: listing() + "say which one is meant")
  }

  private func problem(
    ofUndefinedSubsetOf host: String, _ destination: WrittenDestination, in namespace: String
  ) -> UnresolvedReference? {
    guard let subset = destination.subset else { return nil }
    let defined = directory.subsets(of: host)
    if defined.contains(subset) { return nil }
    let path = destination.path / "subset"
    guard directory.mayDescribe(host, to: namespace) else { return .unknown(subset: subset, of: host, among: [], at: path) }
    let owners = directory.namespaces(defining: subset, of: host)
    return directory.undiscovered("the DestinationRule with the subset '\(subset)'", in: owners, as: .subset, at: path)
      ?? .unknown(subset: subset, of: host, among: defined, at: path)
  }

  private func problem(
    ofSubsetAt service: ServiceDirectory.Definition, _ destination: WrittenDestination, in namespace: String, for client: Client
  ) -> UnresolvedReference? {
    guard let subset = destination.subset else { return nil }
    func has(_ labels: [String: String]) -> Bool {
      directory.rule(for: service, client: client.namespace, labels: labels)?.subsets.contains(subset) == true
    }
    let selectors = directory.selectors(ofRulesFor: service.host, in: client.namespace)
    // If the client's workloads are unknown, assume that any rule with a `workloadSelector` may apply.
    let isFound =
      selectors.isEmpty || client.labels.isEmpty ? (selectors + [[:]]).contains(where: has) : client.labels.allSatisfy(has)
    if isFound { return nil }
    let written = HostName.resolve(destination.name, namespace: namespace, domain: directory.domain)
    return problem(ofUndefinedSubsetOf: written, destination, in: namespace)
      ?? UnresolvedReference(
        subject: .subset, path: destination.path / "subset",
        reason:
          "no DestinationRule defines the subset '\(subset)' of \(service.host) for \(place(of: client, toldTo: namespace))",
        hint: "a client uses only the first rule that is exported to it: from its own namespace, else from the service's, "
          + "else from \(directory.rootNamespace)")
  }
}
