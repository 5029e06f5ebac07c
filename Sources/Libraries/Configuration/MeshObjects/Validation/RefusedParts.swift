import Primitives
import SnapshotModel

extension References {
  private static let hints: [String: String] = [
    "NotAllowedByListeners": "see allowedRoutes and the protocol of its listeners",
    "NoMatchingListenerHostname": "see the hostname of its listeners",
  ]

  /// Reports the object's listeners and route attachments that the compiler's Gateway API topology rejects.
  func refusedParts(of object: MeshObject, _ parents: [GatewayAPI.ObjectReference]) -> [Problem] {
    let key = object.key
    let objects = needs(of: object, parents)
    let topology = GatewayAPI.Topology(objects: objects, services: ChunkedArray(), domain: index.domain, teams: settings.teams)
    var found: [Problem] = []
    func add(_ code: String, _ path: FieldPath, _ reason: String, hint: String? = nil) {
      found.append(Problem(severity: .warning, code: code, path: path, reason: reason, hint: hint))
    }
    for status in topology.parents {
      guard let hint = Self.hints[status.accepted.reason], let position = parents.firstIndex(of: status.reference) else {
        continue
      }
      let reason = "the route does nothing at the \(status.reference.kind) \(status.reference.name): \(status.accepted.message)"
      add(Code.hostNotInGateway, (.spec / "parentRefs")[position], reason, hint: hint)
    }
    // Skip missing parameters and Secrets, which other rules report, and sealed Secrets, whose values are unknown.
    if let refusal = topology.refusals[key], object.parametersKey.map({ index[$0] != nil }) ?? true {
      add(Code.negativeCondition, .spec, "it is not served: \(refusal.message)")
    }
    let hasUnknownSecret = objects.contains { $0.object.isSealed } || object.certificateKeys.contains { index[$0] == nil }
    for (position, listener) in topology.listeners(of: key).enumerated() {
      let authorities = listener.clientValidation?.authorities.compactMap { $0.key(from: listener.gateway.namespace) } ?? []
      let lacksCA = authorities.contains { index[$0] == nil && !object.certificateKeys.contains($0) }
      // These reasons may stem from a Secret that is missing or sealed.
      let reasonsOfSecrets = ["InvalidCertificateRef"] + (lacksCA ? [] : ["InvalidCACertificateRef", "NoValidCACertificate"])
      let failed = [listener.resolved, listener.accepted].first {
        !$0.isTrue && !(hasUnknownSecret && reasonsOfSecrets.contains($0.reason))
      }
      guard let failed else { continue }
      add(
        Code.negativeCondition, (.spec / "listeners")[position],
        "the listener \(listener.spec.name) is not served: \(failed.message)")
    }
    return found
  }

  /// The object, and the objects that determine whether it is accepted.
  private func needs(of object: MeshObject, _ parents: [GatewayAPI.ObjectReference]) -> [StoredObject] {
    var found: [ObjectKey: StoredObject] = [:]
    var open = [object.key, AdoptedClasses.key] + parents.compactMap { $0.key(from: object.key.namespace) }
    while let key = open.popLast() {
      guard let stored = index[key], found.updateValue(stored, forKey: key) == nil else { continue }
      if case .listenerSet(let set) = stored.object.spec { open.append(set.parentKey(from: key.namespace)) }
      open += [stored.object.classKey, stored.object.parametersKey].compactMap(\.self)
      open.append(ObjectKey(kind: .namespace, namespace: "", name: key.namespace))
      // A route is attached whether or not its listener has a certificate.
      if object.spec.listeners.isEmpty { continue }
      open += stored.object.credentialKeys.flatMap { [$0] + index.definitions(of: .scope(.referenceGrant, $0.namespace)) }
    }
    return found.values.sorted(by: StoredObject.isOlder)
  }
}
