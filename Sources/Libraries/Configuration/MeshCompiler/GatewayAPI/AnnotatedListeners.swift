import MeshObjects
import Primitives
import SnapshotModel

/// Gives listeners the settings of their Gateways' `proxy.istio.io/config`.
struct AnnotatedListeners {
  let placements: [ObjectKey: GatewayAPI.Placement]

  /// Applies a setting only if all Gateways that it affects have it, and returns findings for the other settings.
  ///
  /// The settings are inserted before those of EnvoyFilters, so that EnvoyFilters override them, as in Istio.
  func apply(to listeners: inout [GatewayListener]) -> [Finding] {
    guard placements.values.contains(where: { !$0.infrastructure.listenerSettings.isEmpty }) else { return [] }
    var findings: [Finding] = []
    for (index, listener) in listeners.enumerated() {
      let own = listener.keys
      let atPort = listeners.filter { $0.localWorkload == listener.localWorkload && $0.place == listener.place }
        .flatMap(\.keys)
      var agreed: [ListenerSetting] = []
      for gateway in own {
        for setting in settings(of: gateway) where !agreed.contains(setting) {
          // Each TLS server has its own connection manager, but all share one socket.
          let sharing = setting == .proxyProtocol(isOptional: false) ? atPort : own
          guard let other = sharing.first(where: { !settings(of: $0).contains(setting) }) else {
            agreed.append(setting)
            continue
          }
          findings.append(
            Finding(
              severity: .warning, code: Finding.Code.notEnforced, object: gateway.description, path: .spec / "infrastructure",
              reason: "accepted, not enforced at port \(listener.place.name): a setting of proxy.istio.io/config would hold "
                + "for the Gateway \(other.namespace)/\(other.name), too",
              hint: "give both Gateways the same settings, or one a gateway of its own: mesh-node gateway add --for NAME"))
        }
      }
      listeners[index].settings.insert(contentsOf: agreed, at: 0)
    }
    return findings.removingRepeats()
  }

  private func settings(of gateway: ObjectKey) -> [ListenerSetting] {
    placements[gateway]?.infrastructure.listenerSettings ?? []
  }
}
