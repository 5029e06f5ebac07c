import Primitives

extension JSONValue {
  /// The approximate size in memory, in bytes.
  var footprint: Int {
    switch self {
    case .object(let members): members.reduce(64) { $0 + 16 + $1.key.utf8.count + $1.value.footprint }
    case .array(let items): items.reduce(48) { $0 + $1.footprint }
    case .string(let text), .number(let text): 24 + text.utf8.count
    case .null, .bool: 24
    }
  }

  /// Whether the total size of all field paths is within the limit. A long key repeats in every path below it.
  var hasBoundedPaths: Bool { pathBytes(below: 0) <= KubernetesLimits.pathBytesMax }

  private func pathBytes(below path: Int) -> Int {
    switch self {
    case .object(let members): members.reduce(path) { $0 + $1.value.pathBytes(below: path + 16 + $1.key.utf8.count) }
    case .array(let items): items.reduce(path) { $0 + $1.pathBytes(below: path + 16) }
    default: path
    }
  }

  func checkPaths() throws {
    guard hasBoundedPaths else {
      throw StatusError(
        .tooLarge, "the paths of an object's values have at most \(KubernetesLimits.pathBytesMax) bytes together")
    }
  }
}
