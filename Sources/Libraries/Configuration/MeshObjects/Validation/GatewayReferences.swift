import Primitives
import SnapshotModel

/// Checks the dependencies of Gateways and their routes other than services: gateway workloads, certificates, listeners.
extension References {
  /// Checks an Istio Gateway.
  func problems(of gateway: Gateway, _ key: ObjectKey) -> [Problem] {
    guard knowsWorkloads else { return [] }
    let scope = GatewayScope(index)
    guard
      let workload = settings.gateways.first(where: { scope.selects(gateway, key, namespace: $0.namespace, labels: $0.labels) })
    else {
      let place = scope.isOwnNamespace ? " of the namespace \(key.namespace) (\(GatewayScope.variable))" : ""
      let reason = "no gateway\(place) has the labels \(GatewayAnalysis.text(gateway.selector))"
      return [unserved(.spec / "selector", reason, MissingGateway.definition(for: gateway, key, scope, index))]
    }
    return gateway.servers.enumerated().flatMap { position, server -> [Problem] in
      guard let tls = server.tls else { return [] }
      let path = (FieldPath.spec / "servers")[position] / "tls"
      let one = tls.credentialName.map { [(path / "credentialName", $0)] } ?? []
      let several = tls.credentialNames.enumerated().map { ((path / "credentialNames")[$0.offset], $0.element) }
      return (one + several).compactMap { place, name in
        secret(name, in: workload.namespace, at: place, writtenIn: key.namespace)
      }
    }
  }

  /// Checks a Gateway API Gateway.
  func problems(of gateway: GatewayAPI.Gateway, _ key: ObjectKey) -> [Problem] {
    let placement = GatewayAPI.Placement(gateway, key, in: index, teams: settings.teams)
    let findings = placement.findings + droppedPrivacy(of: placement)
    return unplaced(gateway, placement) + findings.map(Problem.init) + withheldAddresses(of: placement)
  }

  /// Checks the listeners of a Gateway or ListenerSet.
  func problems(
    of listeners: [GatewayAPI.Listener], _ owner: MeshObject, _ parents: [GatewayAPI.ObjectReference]
  ) -> [Problem] {
    let ownerNamespace = owner.key.namespace
    return listeners.enumerated().flatMap { position, listener -> [Problem] in
      guard let tls = listener.tls, !tls.isPassthrough else { return [] }
      let path = (FieldPath.spec / "listeners")[position] / "tls" / "certificateRefs"
      return tls.certificates.enumerated().filter { $1.group.isEmpty && $1.kind == "Secret" }.compactMap { item, reference in
        secret(reference.name, in: reference.namespace ?? ownerNamespace, at: path[item] / "name", writtenIn: ownerNamespace)
      }
    } + refusedParts(of: owner, parents)
  }

  /// Finds a DestinationRule's missing Secrets. Each caller takes the Secret from its own namespace.
  func missingCredentials(of rule: DestinationRule, in namespace: String) -> [Problem] {
    func existsForSomeCaller(_ name: String) -> Bool {
      let callerNamespaces: Set<String> = Set([namespace] + (settings.gateways + (settings.workloads ?? [])).map(\.namespace))
      return callerNamespaces.contains { place in
        [name, "\(name)-cacert"].contains { index[ObjectKey(kind: .secret, namespace: place, name: $0)] != nil }
      }
    }
    let names: [String] = Set(rule.allBlocks.compactMap { $0.tls?.credentialName }).sorted()
    return names.filter { !existsForSomeCaller($0) }.map {
      missing(.spec, "there is no Secret \($0.prefix(253))", hint: "until the caller's namespace has one, its calls fail")
    }
  }

  /// Reports a missing parameters object of a Gateway or GatewayClass.
  func missingParameters(of object: MeshObject) -> [Problem] {
    guard let key = object.parametersKey, index[key] == nil else { return [] }
    let isClass = object.key.kind == .gatewayClass
    let parent: FieldPath = isClass ? .spec : .spec / "infrastructure"
    return [
      missing(
        parent / "parametersRef", "there is no ConfigMap \(key.namespace)/\(key.name.prefix(253))",
        hint: "until there is one, \(isClass ? "no Gateway of this class is" : "the Gateway is not") served")
    ]
  }

  /// Whether the settings describe the workloads of a cluster, so that a missing gateway means something.
  private var knowsWorkloads: Bool { !settings.gateways.isEmpty || settings.workloads != nil }
  /// Whether it is known on which nodes the gateways run, or that there are none. It is not when only files are checked.
  private var knowsGateways: Bool { !settings.gatewaySites.isEmpty || (settings.workloads != nil && settings.gateways.isEmpty) }

  /// Reports a Gateway that asks to be private, but may be served by a gateway that listens at its node's addresses.
  private func droppedPrivacy(of placement: GatewayAPI.Placement) -> [Finding] {
    guard let request = placement.privateRequest else { return [] }
    let isAtNode = placement.serving(among: settings.gatewaySites).contains { GatewayLabels.addresses($0.labels).isEmpty }
    guard isAtNode || !knowsGateways else { return [] }
    var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)))
    FieldGuards.notePrivateAddress(at: request.path, into: &report)
    return report.findings
  }

  /// Reports a Gateway that no gateway workload serves, or that one serves under another name or identity than requested.
  private func unplaced(_ gateway: GatewayAPI.Gateway, _ placement: GatewayAPI.Placement) -> [Problem] {
    guard knowsGateways, gateway.addresses.allSatisfy(\.isSupported) else { return [] }
    let serving = placement.serving(among: settings.gatewaySites)
    if !serving.isEmpty { return unmetAnnotations(gateway, placement, serving) }
    let asked = gateway.addresses.map { String($0.value.prefix(253)) }.filter { !$0.isEmpty }.joined(separator: ", ")
    let cause = placement.awaitedPrivacy.map { ", since it asks to be private by \($0.words)" }
    let detail = cause ?? (asked.isEmpty ? "" : " at \(asked)")
    return [
      unserved(
        asked.isEmpty ? .spec : .spec / "addresses", "no gateway serves it\(detail)",
        placement.definition(for: gateway.listeners))
    ]
  }

  /// Reports a Gateway that is served without the name or identity that its annotations request.
  private func unmetAnnotations(
    _ gateway: GatewayAPI.Gateway, _ placement: GatewayAPI.Placement, _ serving: [GatewaySite]
  ) -> [Problem] {
    guard placement.services.isEmpty else { return [] }
    var reasons: [(annotation: String, text: String)] = []
    if !serving.contains(where: { $0.name == placement.name && $0.namespace == placement.gateway.namespace }) {
      reasons.append((GatewayAPI.Placement.nameAnnotation, "no gateway has this name, so another one serves the Gateway"))
    }
    if let other = serving.first(where: {
      $0.serviceAccount != placement.serviceAccount || $0.namespace != placement.gateway.namespace
    }) {
      let reason =
        "the gateway \(other.name) serves the Gateway, so backends and their policies see the account \(other.namespace)/\(other.serviceAccount)"
      reasons.append((GatewayAPI.Placement.accountAnnotation, reason))
    }
    return reasons.compactMap { annotation, reason in
      let isPatched = annotation == GatewayAPI.Placement.accountAnnotation && placement.infrastructure.serviceAccount != nil
      guard isPatched || index[placement.gateway]?.object.meta.annotations[annotation] != nil else { return nil }
      return Problem(
        severity: .warning, code: Finding.Code.referenceNotFound,
        path: isPatched ? .spec / "infrastructure" / "parametersRef" : .annotations / annotation,
        reason: reason, hint: MissingGateway.advice(placement.definition(for: gateway.listeners)))
    }
  }

  func unserved(_ ingress: Ingress) -> [Problem] {
    let wanted = GatewayDefinition.nodeDefault
    guard ingress.className != nil, knowsWorkloads,
      !settings.gateways.contains(where: { $0.labels["istio"] == wanted.labels["istio"] })
    else { return [] }
    return [unserved(.spec, "no gateway has the label istio=ingressgateway", wanted)]
  }

  /// Reports a Gateway that no workload serves. This is not a warning if the cluster has no gateways at all yet.
  private func unserved(_ path: FieldPath, _ reason: String, _ definition: GatewayDefinition) -> Problem {
    Problem(
      severity: settings.gateways.isEmpty ? .info : .warning, code: Finding.Code.referenceNotFound, path: path, reason: reason,
      hint: "its ports stay closed; " + MissingGateway.advice(definition))
  }

  static let istioClasses = ["istio-waypoint", "istio-remote", "istio-east-west"]

  /// Reports an Ingress or Gateway whose class the mesh does not serve.
  func foreignClass(of object: MeshObject, at path: FieldPath) -> Problem? {
    guard let name = object.foreignClass(among: { index[$0]?.object }), let key = object.classKey else { return nil }
    let isMissing = index[key] == nil && key.kind == .gatewayClass
    // Istio's other GatewayClasses are for waypoints and remote clusters, so this mesh cannot adopt them.
    let isAdoptable = AdoptedClasses.isClassName(name) && (key.kind == .ingressClass || !Self.istioClasses.contains(name))
    let adoption = isAdoptable ? ", or serve this class, too: mesh-node gateway adopt \(name)" : ""
    let code = isMissing ? Finding.Code.referenceNotFound : Finding.Code.notEnforced
    return Problem(
      severity: .warning, code: code, path: path,
      reason: isMissing
        ? "there is no GatewayClass \(name.prefix(80))"
        : "accepted, not enforced: the class \(name.prefix(80)) is another controller's",
      hint: "no node serves this \(object.key.kind.documentKind); use \(GatewayAPI.className)\(adoption)")
  }

  private func secret(_ name: String, in namespace: String, at path: FieldPath, writtenIn ownerNamespace: String) -> Problem? {
    func exists(_ namespace: String) -> Bool { index[ObjectKey(kind: .secret, namespace: namespace, name: name)] != nil }
    if exists(namespace) || index.awaitsCertificate(in: name, namespace: namespace) { return nil }
    let advice =
      exists(ownerNamespace) ? "the one in \(ownerNamespace) is not read: write it with namespace: \(namespace); " : ""
    return missing(
      path, "there is no Secret \(namespace)/\(name.prefix(253))", hint: advice + "until there is one, TLS handshakes fail")
  }

  /// Reports the parents to which a route cannot attach.
  mutating func problems(ofParents parents: [GatewayAPI.ObjectReference], _ namespace: String) -> [Problem] {
    parents.enumerated().compactMap { position, parent -> Problem? in
      let path = (FieldPath.spec / "parentRefs")[position]
      switch (parent.group, parent.kind) {
      case (GatewayAPI.group, "Gateway"), (GatewayAPI.group, "ListenerSet"): return problem(ofParent: parent, namespace, path)
      case (GatewayAPI.group, "Service"):
        return missing(
          path / "kind", "Services are not of the group \(GatewayAPI.group), which counts where none is written",
          hint: "add group: ''; until then the route does nothing")
      case ("", "Service"):
        guard let host = parent.host(from: namespace, domain: settings.domain),
          index.discovered.contains(parent.namespace ?? namespace), resolver.directory.services(covering: host).isEmpty
        else { return nil }
        return missing(
          path / "name", "no service is known as \(host)",
          hint: suggestion(for: host) + "until one is, the route does nothing")
      case (_, "ServiceEntry"), (_, "ListenerSet"), (_, "XListenerSet"): return nil
      default:
        let remedy: String =
          parent.kind == "ServiceImport"
          ? "write a VirtualService for its name below clusterset.local"
          : "name a Gateway, a ListenerSet, a ServiceEntry, or a Service with group: ''"
        return missing(
          path / "kind", "a route has no effect at a \(parent.kind.prefix(63)) of the group '\(parent.group.prefix(253))'",
          hint: remedy)
      }
    }
  }

  func problem(ofParent parent: GatewayAPI.ObjectReference, _ namespace: String, _ path: FieldPath) -> Problem? {
    let owner = parent.namespace ?? namespace
    let name = "\(owner)/\(parent.name)"
    guard let found = parent.key(from: namespace).flatMap({ index[$0]?.object }) else {
      let isIstios = index[ObjectKey(kind: .gateway, namespace: owner, name: parent.name)] != nil
      return missing(
        path / "name", "the \(parent.kind) \(name) is not found",
        hint: isIstios ? "the one of this name is Istio's, whose routes are VirtualServices" : nil)
    }
    if let foreign = found.foreignClass(among: { index[$0]?.object }) {
      return Problem(
        severity: .warning, code: Finding.Code.notEnforced, path: path / "name",
        reason: "accepted, not enforced at the Gateway \(name): no node serves its class \(foreign.prefix(80))", hint: nil)
    }
    let fits = found.spec.listeners.contains { listener in
      (parent.sectionName ?? listener.name) == listener.name && (parent.port ?? listener.port) == listener.port
    }
    if fits { return nil }
    let listeners = found.spec.listeners.map { "\($0.name) (port \($0.port))" }.joined(separator: ", ")
    return missing(
      path / (parent.sectionName == nil ? "port" : "sectionName"), "the \(parent.kind) \(name) has no such listener",
      hint: "its listeners are \(listeners); until one fits, the route does nothing")
  }

  func missing(_ path: FieldPath, _ reason: String, hint: String?) -> Problem {
    Problem(severity: .warning, code: Finding.Code.referenceNotFound, path: path, reason: reason, hint: hint, isEvident: true)
  }
}
