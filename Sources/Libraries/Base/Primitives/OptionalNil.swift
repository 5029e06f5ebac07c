// For an Equatable, `x == nil` compares two optionals, which copies the value and retains all its parts. These overloads only
// test for presence.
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
