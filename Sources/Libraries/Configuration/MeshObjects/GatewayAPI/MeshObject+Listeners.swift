extension MeshObject.Spec {
  /// The listeners of a Gateway API Gateway or a ListenerSet.
  var listeners: [GatewayAPI.Listener] {
    switch self {
    case .kubernetesGateway(let gateway): gateway.listeners
    case .listenerSet(let set): set.listeners
    default: []
    }
  }
}

extension MeshObject {
  var certificateKeys: [ObjectKey] {
    spec.listeners.flatMap { $0.tls?.certificates ?? [] }.compactMap { $0.key(from: key.namespace) }
  }

  /// The objects that hold the server certificates and the CAs for verifying clients.
  var credentialKeys: [ObjectKey] {
    guard case .kubernetesGateway(let gateway) = spec else { return certificateKeys }
    let authorities = ([gateway.frontend.byDefault] + gateway.frontend.ports.values).flatMap { $0?.authorities ?? [] }
    return certificateKeys + authorities.compactMap { $0.key(from: key.namespace) }
  }
}
