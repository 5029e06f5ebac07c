/// A copy-on-write box: copies share one value and take one word each.
///
/// Use it for a value that many tables have in common, for a field that few entries of a table set, or for a value so large
/// that the generated code for copying the enclosing structs would take kilobytes.
@propertyWrapper public struct Shared<Value: Hashable & Sendable>: Hashable, Sendable {
  @usableFromInline final class Box: Sendable {
    @usableFromInline let value: Value
    init(_ value: Value) { self.value = value }
  }
  @usableFromInline var box: Box

  public init(_ value: Value) { box = Box(value) }
  public init(wrappedValue: Value) { self.init(wrappedValue) }

  public var value: Value {
    get { box.value }
    set { box = Box(newValue) }
  }

  @inlinable public var wrappedValue: Value {
    _read { yield box.value }
    set { value = newValue }
  }

  public static func == (a: Self, b: Self) -> Bool { a.box === b.box || a.box.value == b.box.value }
  public func hash(into hasher: inout Hasher) { hasher.combine(box.value) }
}
