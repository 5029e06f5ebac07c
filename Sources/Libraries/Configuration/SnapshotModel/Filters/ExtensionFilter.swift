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
  /// Of the object that defines it.
  public var namespace: String = ""
  public var code: Code
  public var failStrategy: FailStrategy
  /// It filters opaque connections instead of requests.
  public var isNetwork = false
  /// For `os.getenv` of a script: `environmentVariables` of the ProxyConfigs of its workload.
  public var environment: [String: String] = [:]
  /// Why it is not run; then its streams go as after a failure.
  public var withholding: String?

  public init(_ code: Code, failStrategy: FailStrategy) {
    self.code = code
    self.failStrategy = failStrategy
  }

  public var module: ModuleSource? { if case .wasm(let plugin) = code { plugin.module } else { nil } }
}

/// A filter's place among the proxy's own steps.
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
  /// Gateways are clients.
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
  /// Any of them; empty: all traffic.
  public var matches: [Match]
  /// The Gateways (`namespace/name`) that `targetRefs` name; nil without references.
  public var gateways: Set<String>?
  /// The workload's services that `targetRefs` leave out, as indices into `MeshSnapshot.services`; nil: they name none of them.
  public var exemptServices: Set<Int>? = []
  /// `WorkloadPatches` says where and when it runs; the other properties only say where it may.
  public var isOfPatch = false

  public init(_ filter: ExtensionFilter, phase: FilterPhase, matches: [Match]) {
    self.filter = filter
    self.phase = phase
    self.matches = matches
  }

  /// - Parameter service: a call that names none of the workload's services passes the filters of all.
  public func appliesToServer(port: UInt16, service: Int?) -> Bool {
    guard let exemptServices else { return false }
    return service.map(exemptServices.contains) != true && isMatched(.server, port)
  }

  public func appliesToClient(port: UInt16, passing passed: [String]) -> Bool {
    (gateways.map { !$0.isDisjoint(with: passed) } ?? true) && isMatched(.client, port)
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
