// `x == nil` of an Equatable is the standard library's comparison of two optionals: it copies the value, and counts references to
// all of its parts. These look only whether there is one.
extension Optional where Wrapped: Equatable {
  @inlinable @inline(__always)
  public static func == (value: Wrapped?, _: _OptionalNilComparisonType) -> Bool {
    if case .some = value { false } else { true }
  }

  @inlinable @inline(__always)
  public static func != (value: Wrapped?, _: _OptionalNilComparisonType) -> Bool {
    if case .some = value { true } else { false }
  }
}
