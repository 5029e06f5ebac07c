import SnapshotModel
import Telemetry

// Envoy's attributes. Numbers and times are 8 bytes, maps are pairs.
extension HostCall {
  private enum ListenerDirection: Int64 { case unspecified, inbound, outbound }

  private mutating func path() throws -> String {
    let bytes = try bytes()
    try require(bytes.count <= FilterLimits.nameBytes)
    return String(decoding: Array(bytes.split(separator: 0).joined(separator: ".".utf8)), as: UTF8.self)
  }

  mutating func getProperty() throws {
    let path = try path()
    try put(bytes: found(pluginProperty(String(path.trimmingPrefix("xds."))) ?? streamProperty(path) ?? storedProperty(path)))
  }

  mutating func setProperty() throws {
    let path = try path()
    let value = try bytes()
    let instance = machine.instance
    try require(
      stream?.chain?.properties.set(path, value, of: instance) ?? machine.rootProperties.set(path, value, of: instance))
  }

  /// Envoy keeps properties as filter state with the prefix `wasm.`.
  private static func storedName(_ path: String) -> String { String(path.trimmingPrefix("filter_state.wasm.")) }

  private func storedProperty(_ path: String) -> [UInt8]? {
    let name = Self.storedName(path)
    return stream?.chain?.properties.value(name, of: machine.instance)
      ?? machine.rootProperties.value(name, of: machine.instance)
  }

  private func pluginProperty(_ path: String) -> [UInt8]? {
    let workload = machine.instance.workload
    let labelPrefix = "node.metadata.LABELS."
    let text: String?
    switch path {
    case "plugin_name":
      text = machine.instance.key.filter.split(separator: " ").last.map { String($0).replacing("/", with: ".") }
    case "plugin_root_id": text = machine.plugin.rootID
    case "plugin_vm_id": text = ""
    case "node.id": text = workload.key
    case "node.cluster": text = "\(workload.canonicalService).\(workload.namespace)"
    case "node.metadata.NAME", "node.metadata.WORKLOAD_NAME": text = workload.name
    case "node.metadata.NAMESPACE": text = workload.namespace
    case "node.metadata.SERVICE_ACCOUNT": text = workload.serviceAccount
    case "node.metadata.NODE_NAME": text = "\(workload.node)"
    case "node.metadata.LABELS": return WasmPairs.encode(workload.labels.map { (Array($0.key.utf8), Array($0.value.utf8)) })
    case "listener_direction":
      let direction: ListenerDirection = stream.map { $0.isInbound ? .inbound : .outbound } ?? .unspecified
      return direction.rawValue.wasmBytes
    default: text = path.hasPrefix(labelPrefix) ? workload.labels[String(path.dropFirst(labelPrefix.count))] : nil
    }
    return text.map { Array($0.utf8) }
  }

  private func streamProperty(_ path: String) -> [UInt8]? {
    guard let chain = stream?.chain else { return nil }
    if path == "request.time" { return chain.startNanoseconds.wasmBytes }
    let maps = [
      ("request.headers", chain.request.headers), ("response.headers", chain.response.headers),
      ("response.trailers", chain.response.trailers),
    ]
    for case (let name, let map?) in maps where path.hasPrefix(name) {
      return path == name ? WasmPairs.encode(map.pairs) : map.value(path.utf8.dropFirst(name.utf8.count + 1))
    }
    let name = ["cluster_name", "route_name"].contains(path) ? "xds.\(path)" : path
    return chain.attribute(name, on: machine.instance.worker).wasmBytes
  }
}

extension AttributeValue {
  var wasmBytes: [UInt8]? {
    switch self {
    case .bool(let value): [value ? 1 : 0]
    case .int(let value), .duration(let value): value.wasmBytes
    case .double(let value): value.bitPattern.wasmBytes
    case .string(let value): Array(value.utf8)
    case .missing: nil
    }
  }
}
