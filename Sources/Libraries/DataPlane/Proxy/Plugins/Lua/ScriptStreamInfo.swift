import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The host's side of `LuaStreamInfoAPI`, for one script and stream.
struct ScriptStreamInfo {
  let chain: FilterChain
  let instance: FilterInstance
  /// The script belongs to the workload that receives the stream.
  let isInbound: Bool

  private static let facts: [String: CommandOperator] = [
    "protocol": .protocol, "routeName": .routeName,
    "requestedServerName": .requestedServerName(.serverName, .originalOrCurrent),
    "downstreamLocalAddress": .address(.clientLocal, .whole), "downstreamDirectLocalAddress": .address(.clientLocal, .whole),
    "downstreamRemoteAddress": .address(.client, .whole), "downstreamDirectRemoteAddress": .address(.clientDirect, .whole),
  ]

  private var workload: String { instance.key.workload }
  private var exchange: Exchange? { chain.owner?.routedRequest }

  func perform(_ operation: String, _ arguments: inout LuaArguments) -> LuaState.Strings {
    switch operation {
    case "info":
      var text: [UInt8] = []
      if let fact = Self.facts[arguments.text()] { chain.attributes?.append(fact, to: &text) }
      return [text]
    case "tls": return exchange.flatMap { ScriptTLS($0, isInbound: isInbound, at: instance.workload) }?[arguments.text()] ?? []
    case "metadata": return metadata(in: arguments.isEmpty ? nil : arguments.text())
    case "route metadata": return metadata(from: .route, &arguments)
    case "virtual host metadata": return metadata(from: .virtualHost, &arguments)
    case "filter context": return metadata(from: .context, &arguments)
    case "set metadata": return .truth(setMetadata(&arguments))
    case "state": return state(arguments.text(), field: arguments.text()).map { [$0] } ?? []
    case "set state":
      let name = StreamProperties.name(ofState: arguments.text())
      return .truth(chain.properties.set(name, arguments.bytes(), of: instance))
    case "override":
      guard let wanted = UpstreamOverride(arguments.text(), isStrict: arguments.number() == 1) else { return [] }
      if !isInbound { chain.properties.upstreamOverride = wanted }
      return .truth(true)
    case "drain": drain()
    default: break
    }
    return []
  }

  /// The dynamic metadata of one namespace, or a table of all namespaces if `namespace` is nil.
  private func metadata(in namespace: String?) -> LuaState.Strings {
    var all = chain.properties.metadata.namespaces(of: workload).filter { namespace == nil || namespace == $0.key }
      .mapValues { $0.mapValues(\.luaEncoded) }
    // Verified claims appear as the `payload` of Envoy's JWT filter, unless a script has set one.
    let claimsNamespace = FilterValue.claimsNamespace
    if namespace == nil || namespace == claimsNamespace, all[claimsNamespace]?["payload"] == nil,
      let claims = chain.owner?.claims(isInbound: isInbound)
    {
      all[claimsNamespace, default: [:]]["payload"] = claims.metadata.luaEncoded
    }
    return namespace == nil ? [all.mapValues(\.luaEncoded).luaEncoded] : all.values.map(\.luaEncoded)
  }

  /// The value of one key, or a table of all.
  private func metadata(from source: ScriptMetadata.Source, _ arguments: inout LuaArguments) -> LuaState.Strings {
    let values = patches?.route.metadata(from: source, for: instance.key.filter) ?? [:]
    let found = arguments.isEmpty ? .object(values) : values[arguments.text()]
    return found.map { [$0.luaEncoded] } ?? []
  }

  private var patches: ServedRoute? {
    guard let exchange else { return nil }
    guard isInbound else { return exchange.original.additions?.clientRoute }
    guard let admission = exchange.inboundAdmission else { return nil }
    let target = admission.target
    let state = admission.point(in: exchange.state).state
    return instance.worker.servedRoutes.route(to: target, isTLS: exchange.hasIdentity, in: state)
  }

  private func setMetadata(_ arguments: inout LuaArguments) -> Bool {
    let namespace = arguments.text()
    let key = arguments.text()
    let isText = arguments.number() == 1
    let value: DynamicMetadata.Value = isText ? .bytes(arguments.bytes()) : .json(Array(arguments.text().utf8))
    return chain.properties.metadata.set(key, in: namespace, to: value, of: workload)
  }

  private func state(_ key: String, field: String) -> [UInt8]? {
    if field.isEmpty, let stored = chain.properties.state(key, of: workload) { return stored }
    // Istio's filter state keys describe the call's downstream and upstream workloads.
    let path = "filter_state['\(key)']" + (field.isEmpty ? "" : ".\(field)")
    guard case .string(let text) = chain.attribute(path, on: instance.worker) else { return nil }
    return Array(text.utf8)
  }

  /// Drains only a connection that ends at the script's own workload, since one between nodes carries others' requests too.
  private func drain() {
    guard let exchange, !exchange.caller.port.isMeshInbound, isInbound == (exchange.peers.inbound != nil) else { return }
    if let stream = exchange.client as? HTTP2Downstream { return instance.worker.filters.later(stream.drainConnection) }
    exchange.filters?.closesConnection = true
  }
}
