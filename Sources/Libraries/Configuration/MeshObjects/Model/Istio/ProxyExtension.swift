import SnapshotModel

/// A WebAssembly module or Lua script for proxies (`extensions.istio.io` WasmPlugin and TrafficExtension).
public struct ProxyExtension: Hashable, Sendable {
  public var target: PolicyTarget
  public var phase: Phase
  /// Higher ones run first.
  public var priority: Int?
  public var binding: FilterBinding
  public var pullSecret: String?
  /// Each change of the object fetches the module again.
  public var pullsAlways = false

  public enum Phase: String, CaseIterable, Hashable, Sendable {
    case unspecifiedPhase = "UNSPECIFIED_PHASE"
    case unspecified = "UNSPECIFIED"
    case authentication = "AUTHN"
    case authorization = "AUTHZ"
    case stats = "STATS"
  }
}

extension MeshObject {
  /// The filters that the object adds.
  public var extensionFilters: [ExtensionFilter] {
    switch spec {
    case .proxyExtension(let written): [written.binding.filter]
    case .envoyFilter(let written): written.patches.filter { $0.proxy?.mismatch == nil }.flatMap(\.effects.code)
    default: []
    }
  }
}
