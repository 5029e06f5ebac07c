import Primitives
import SnapshotModel

/// Finds the private CAs of OpenID providers: those of the BackendTLSPolicies for a policy's `backendRefs`, as in Envoy Gateway.
final class ProviderAuthorities {
  /// Oldest first.
  private let policies: [(key: ObjectKey, spec: GatewayAPI.BackendTLSPolicy)]
  private let objects: [StoredObject]
  private lazy var references = GatewayAPI.ReferenceTable(
    objects: objects, services: ChunkedArray(), domain: "", teams: [])
  /// Caches the CA certificates, so that logins share their storage.
  private var read: [ObjectKey: [UInt8]] = [:]

  init(_ objects: [StoredObject]) {
    self.objects = objects
    policies = objects.filter { $0.key.kind == .backendTLSPolicy }.sorted(by: StoredObject.isOlder).compactMap { stored in
      guard case .backendTLSPolicy(let spec) = stored.object.spec else { return nil }
      return (stored.key, spec)
    }
  }

  /// Returns the CA certificates by host. If none can be read the value is empty, and calls to that host fail.
  func authorities(of backends: [GatewayAPI.ObjectReference], from namespace: String, warnings: inout [String])
    -> [String: [UInt8]]
  {
    var found: [String: [UInt8]] = [:]
    for backend in backends {
      let named = policies.first { key, spec in
        key.namespace == (backend.namespace ?? namespace)
          && spec.targets.contains { $0.kind == backend.kind && $0.name == backend.name }
      }
      guard let (key, spec) = named, references.isPermitted(backend, kind: "SecurityPolicy", from: namespace) else {
        warnings.append(
          "no BackendTLSPolicy that it may use targets the \(backend.kind.prefix(80)) \(backend.name.prefix(80)) of backendRefs, "
            + "so the provider is called at its URLs and verified by the system's CAs")
        continue
      }
      if spec.usesSystemAuthorities { continue }
      if read[key] == nil {
        read[key] = spec.authorities.flatMap {
          (try? references.authorities($0, kind: "BackendTLSPolicy", from: key.namespace)) ?? []
        }
      }
      found[spec.hostname] = read[key]
    }
    return found
  }
}
