/// User code on the path of requests or connections: a WebAssembly plug-in, a Lua script or an external processor.
public struct ExtensionFilter: Sendable, Hashable {
  public enum Code: Sendable, Hashable {
    case wasm(WasmPlugin)
    case lua(String)
    case processor(ExternalProcessor)
  }

  public enum FailStrategy: String, CaseIterable, Sendable {
    case close = "FAIL_CLOSE"
    case open = "FAIL_OPEN"
    case reload = "FAIL_RELOAD"
  }

  /// `WasmPlugin default/auth`; unique in the mesh.
  public var name = ""
  /// The namespace of the object that defines the filter.
  public var namespace: String = ""
  public var code: Code
  public var failStrategy: FailStrategy
  /// Whether this is a network filter for TCP connections, rather than an HTTP filter.
  public var isNetwork = false
  /// For `os.getenv` of a script: `environmentVariables` of the ProxyConfigs of its workload.
  public var environment: [String: String] = [:]
  /// Why the filter is not allowed to run. Its streams are then handled as if it had failed.
  public var withholding: String?

  public init(_ code: Code, failStrategy: FailStrategy) {
    self.code = code
    self.failStrategy = failStrategy
  }

  public var module: ModuleSource? { if case .wasm(let plugin) = code { plugin.module } else { nil } }
}

/// A filter's position relative to the proxy's built-in authentication and authorization steps.
public enum FilterPhase: UInt8, CaseIterable, Sendable {
  /// Before the authorizers of CUSTOM policies. Only EnvoyFilters put filters there.
  case first
  /// After external authorizers, before tokens are verified.
  case authentication
  /// Before authorization policies.
  case authorization
  /// After all policies.
  case admitted
}

/// A filter of one workload, and the traffic that it applies to.
public struct FilterBinding: Sendable, Hashable {
  /// The side of a call on which a filter runs. Gateways count as the client side.
  public enum Side: Sendable { case client, server }

  public struct Match: Sendable, Hashable {
    /// nil: both.
    public var side: Side?
    /// Empty: all.
    public var ports: [UInt16]

    public init(side: Side?, ports: [UInt16]) {
      self.side = side
      self.ports = ports
    }
  }

  public var filter: ExtensionFilter
  public var phase: FilterPhase
  /// The filter applies to traffic that satisfies any match, or to all traffic if there are none.
  public var matches: [Match]
  /// The Gateways (`namespace/name`) that `targetRefs` name; nil without references.
  public var gateways: Set<String>?
  /// The workload's services that `targetRefs` do not select, as indices into `MeshSnapshot.services`; nil if they select none of
  /// its services.
  public var exemptServices: Set<Int>? = []
  /// For a filter from a patch, `WorkloadPatches` decides where and when it runs; the other properties only limit that.
  public var isOfPatch = false

  public init(_ filter: ExtensionFilter, phase: FilterPhase, matches: [Match]) {
    self.filter = filter
    self.phase = phase
    self.matches = matches
  }

  /// - Parameter service: the called service. If it is nil, the call passes the filters of all the workload's services.
  public func appliesToServer(port: UInt16, service: Int?) -> Bool {
    guard let exemptServices else { return false }
    if let service, exemptServices.contains(service) { return false }
    return isMatched(.server, port)
  }

  /// - Parameter passed: the Gateways that the call passes. A filter with `targetRefs` applies only if it names one of them.
  public func appliesToClient(port: UInt16, passing passed: [String]) -> Bool {
    if let gateways, gateways.isDisjoint(with: passed) { return false }
    return isMatched(.client, port)
  }

  public func applies(at place: PatchedRoute.Place) -> Bool {
    place.site.context == .inbound
      ? appliesToServer(port: place.site.port, service: place.service)
      : appliesToClient(port: place.site.port, passing: place.gateways)
  }

  private func isMatched(_ side: Side, _ port: UInt16) -> Bool {
    matches.isEmpty || matches.contains { ($0.side ?? side) == side && ($0.ports.isEmpty || $0.ports.contains(port)) }
  }
}
