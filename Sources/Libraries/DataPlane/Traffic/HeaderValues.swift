import Primitives
import SnapshotModel
import Telemetry

extension HeaderOperations {
  /// Expands the `%…%` operators in all values. Headers that expand to nothing are omitted (Envoy, `keep_empty_value`).
  public func filled(by values: some CommandValues) -> HeaderOperations {
    var room = TrafficLimits.copiedHeaderBytesMax
    func fill(_ fields: [Field]) -> [Field] {
      fields.compactMap { field in
        guard let format = field.format else { return field }
        let value = room > 0 ? format.headerValue(values) : []
        room -= value.count
        return value.isEmpty ? nil : Field(name: field.name, value: value)
      }
    }
    return HeaderOperations(remove: remove, set: fill(set), add: fill(add))
  }
}

extension CommandFormat {
  func headerValue(_ values: some CommandValues) -> [UInt8] {
    var out: [UInt8] = []
    for part in parts {
      switch part {
      case .text(let text): out += text
      case .command(let command, let max): values.append(command, max: max, to: &out)
      }
      guard out.count <= TrafficLimits.headerValueBytesMax else { return [] }
    }
    return out.filter { ($0 >= ASCII.space && $0 != ASCII.delete) || $0 == ASCII.tab }
  }
}
