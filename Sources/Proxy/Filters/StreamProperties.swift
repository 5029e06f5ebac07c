import Primitives
import Telemetry

/// Values that the filters of one workload leave for each other on a stream.
struct StreamProperties {
  private var values: [[String]: [UInt8]] = [:]
  private var bytes = 0

  func value(_ name: String, of instance: FilterInstance) -> [UInt8]? { values[[instance.key.workload, name]] }

  /// False when there is no room.
  mutating func set(_ name: String, _ value: [UInt8], of instance: FilterInstance) -> Bool {
    let key = [instance.key.workload, name]
    let growth = value.count + (values[key].map { -$0.count } ?? name.utf8.count + FilterLimits.entryOverheadBytes)
    guard bytes + growth <= FilterLimits.propertyBytes else { return false }
    bytes += growth
    values[key] = value
    return true
  }
}

extension FilterChain {
  /// Read from the headers as filters have changed them.
  private static let requestLine = ["request.path": ":path", "request.host": ":authority", "request.method": ":method"]

  /// One of Envoy's attributes, such as `source.address`.
  func attribute(_ name: String, on worker: Worker) -> AttributeValue {
    if let field = Self.requestLine[name], let value = request.headers?.value(field.utf8) {
      return .string(String(decoding: value, as: UTF8.self))
    }
    guard name.utf8.count <= FilterLimits.nameBytes, let owner, let attribute = worker.filters.attribute(name) else {
      return .missing
    }
    return owner.value(of: attribute)
  }
}
