/// A remote call's argument or result whose numbers must be range-checked before they are used in arithmetic.
package protocol CheckedValue {
  /// If false, the call fails with `badArguments`.
  var isWithinLimits: Bool { get }
}

extension ValueTape {
  /// Decodes a whole argument or result.
  func decodeChecked<T: Decodable>(_ type: T.Type, at index: Int) throws -> T {
    let value = try decode(type, at: index)
    // Only structures conform, and the cast would cost more than decoding a number does.
    guard nodes[index].kind == .map, let checked = value as? any CheckedValue else { return value }
    guard checked.isWithinLimits else { throw ValueError.numberOutOfRange }
    return value
  }
}
