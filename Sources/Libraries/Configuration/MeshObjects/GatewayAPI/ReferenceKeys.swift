import SnapshotModel

extension GatewayAPI.ObjectReference {
  /// Resolves the reference from the referrer's namespace. Returns nil for a kind that the mesh does not store.
  func key(from referrer: String) -> ObjectKey? {
    ObjectKind(group: group, documentKind: kind).map { ObjectKey(kind: $0, namespace: namespace ?? referrer, name: name) }
  }

  var isServiceEntry: Bool { group == "networking.istio.io" && kind == "ServiceEntry" }

  var wrongBackendWords: String { "a backend cannot be a \(kind.prefix(63)) of the group '\(group.prefix(253))'" }

  /// Returns the host name of a backend reference, or nil if it does not refer to a service.
  func host(from referrer: String, domain: String) -> String? {
    switch (group, kind) {
    case ("", "Service"): "\(name).\(namespace ?? referrer).svc.\(domain)"
    case (ServiceExport.group, "ServiceImport"): ExportedService.host(name, in: namespace ?? referrer)
    case ("networking.istio.io", "Hostname"): name.lowercased()
    default: nil
    }
  }
}

extension GatewayAPI.ListenerSet {
  /// Returns the parent's key as a Gateway, ignoring the kind in the reference.
  func parentKey(from namespace: String) -> ObjectKey {
    ObjectKey(kind: .kubernetesGateway, namespace: parent.namespace ?? namespace, name: parent.name)
  }
}

extension VirtualService.Delegate {
  package func key(from referrer: String) -> ObjectKey {
    ObjectKey(kind: .virtualService, namespace: namespace.isEmpty ? referrer : namespace, name: name)
  }
}

extension GatewayAPI.ReferenceGrant {
  /// Whether an object of `kind` in `namespace` may name this object of the grant's namespace.
  func permits(_ reference: GatewayAPI.ObjectReference, kind: String, from namespace: String) -> Bool {
    from.contains { $0.group == GatewayAPI.group && $0.kind == kind && $0.namespace == namespace }
      && to.contains {
        $0.group == reference.group && $0.kind == reference.kind && ($0.name == nil || $0.name == reference.name)
      }
  }
}
