import Primitives

/// Any bytes as JSON that a server has sent: what stands around a value does not matter, and limits hold.
func fuzzJSON(_ bytes: [UInt8]) {
  let limits = JSONValue.Limits(bytes: 4_096, depth: 8, values: 100)
  guard let value = try? JSONValue(parsing: bytes, limits: limits) else { return }
  promise(bytes.count <= limits.bytes, "a text is as long as it may be")
  let size = measure(value)
  promise(size.values <= limits.values && size.depth <= limits.depth, "a text holds as much as it may: \(size)")
  guard bytes.count + 2 <= limits.bytes else { return }
  promise((try? JSONValue(parsing: [0x20] + bytes + [0x0A], limits: limits)) == value, "blanks around a value change nothing")
  promise((try? JSONValue(parsing: bytes + [0x2C], limits: limits)) == nil, "nothing follows a value")
}

private func measure(_ value: JSONValue) -> (values: Int, depth: Int) {
  let parts: [JSONValue]
  switch value {
  case .array(let items): parts = items
  case .object(let members): parts = Array(members.values)
  default: return (1, 0)
  }
  let sizes = parts.map(measure)
  return (1 + sizes.reduce(0) { $0 + $1.values }, 1 + (sizes.map(\.depth).max() ?? 0))
}
