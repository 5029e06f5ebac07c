import Telemetry

/// Values that the filters of one workload leave for each other on a stream.
struct StreamProperties {
  private var values: [[String]: [UInt8]] = [:]
  private var bytes = 0
  var metadata = DynamicMetadata()
  var upstreamOverride: UpstreamOverride?

  /// Envoy keeps the properties of plug-ins as filter state with the prefix `wasm.`.
  static func name(ofState key: String) -> String { key.hasPrefix("wasm.") ? String(key.dropFirst(5)) : "filter_state.\(key)" }

  func state(_ key: String, of workload: String) -> [UInt8]? { values[[workload, Self.name(ofState: key)]] }

  func value(_ name: String, of instance: FilterInstance) -> [UInt8]? { values[[instance.key.workload, name]] }

  /// Sets a property. Returns false if that would exceed the size limit.
  mutating func set(_ name: String, _ value: [UInt8], of instance: FilterInstance) -> Bool {
    let key = [instance.key.workload, name]
    let growth = value.count + (values[key].map { -$0.count } ?? name.utf8.count + FilterLimits.entryOverheadBytes)
    guard bytes + growth <= FilterLimits.propertyBytes else { return false }
    bytes += growth
    values[key] = value
    return true
  }
}

/// A stream's attributes, with its headers as filters have changed them.
struct ChainAttributes: CallAttributes {
  /// nil outside a stream.
  let chain: FilterChain?

  func value(of fact: CallFact) -> AttributeValue { chain?.attributes?.value(of: fact) ?? .missing }

  func append(_ command: CommandOperator, to out: inout [UInt8]) {
    if case .field(let message, let name, _, _) = command, name != Array(":scheme".utf8), let fields = fields(of: message) {
      out += fields.value(name) ?? []
    } else if case .path(_, let hasQuery) = command, let path = chain?.request.headers?.value(":path".utf8) {
      out += path.prefix { hasQuery || $0 != UInt8(ascii: "?") }
    } else {
      chain?.attributes?.append(command, to: &out)
    }
  }

  private func fields(of message: CommandOperator.Message) -> HeaderMap? {
    switch message {
    case .request: chain?.request.headers
    case .response: chain?.response.headers
    case .trailers: chain?.response.trailers
    }
  }
}
