import Primitives

/// The Swift value of all occurrences of a protobuf field.
protocol FieldValue {
  init(wireValues: [WireValue])
  var wireValues: [WireValue] { get }
}

/// The value of one occurrence.
protocol SingularValue: FieldValue {
  /// The default value where the field is absent, or of another type.
  init(wireValue: WireValue?)
  var wireValue: WireValue { get }
}

extension SingularValue {
  init(wireValues: [WireValue]) { self.init(wireValue: wireValues.last) }
  var wireValues: [WireValue] { [wireValue] }
}

/// An open enumeration.
protocol EnumValue: SingularValue, Sendable {
  init(number: Int)
  var number: Int { get }
}

extension EnumValue {
  init(wireValue: WireValue?) { self.init(number: Int(wireValue: wireValue)) }
  var wireValue: WireValue { number.wireValue }
}

extension Int: SingularValue {
  init(wireValue: WireValue?) { self.init(truncatingIfNeeded: wireValue?.unsigned ?? 0) }
  var wireValue: WireValue { .varint(UInt64(truncatingIfNeeded: self)) }
}

extension Bool: SingularValue {
  init(wireValue: WireValue?) { self = Int(wireValue: wireValue) != 0 }
  var wireValue: WireValue { .varint(self ? 1 : 0) }
}

extension Double: SingularValue {
  init(wireValue: WireValue?) {
    self = if case .double(let number) = wireValue { number } else { Double(bitPattern: wireValue?.unsigned ?? 0) }
  }
  var wireValue: WireValue { .double(self) }
}

extension ArraySlice<UInt8>: FieldValue, SingularValue {
  init(wireValue: WireValue?) { self = if case .bytes(let bytes) = wireValue { bytes } else { [] } }
  var wireValue: WireValue { .bytes(self) }
}

extension String: SingularValue {
  init(wireValue: WireValue?) { self.init(decoding: ArraySlice<UInt8>(wireValue: wireValue), as: UTF8.self) }
  var wireValue: WireValue { .bytes(ArraySlice(utf8)) }
}

extension Duration: SingularValue {
  private static let attosecondsPerNanosecond: Int64 = 1_000_000_000

  init(wireValue: WireValue?) {
    let parts = wireValue?.asPair
    let seconds = Int(wireValue: parts?.first)
    let nanoseconds = Int(wireValue: parts?.second)
    self = .seconds(Int32(clamping: seconds)) + .nanoseconds(Int32(clamping: nanoseconds))
  }

  var wireValue: WireValue {
    .pair(Int(components.seconds).wireValue, Int(components.attoseconds / Self.attosecondsPerNanosecond).wireValue)
  }
}

extension Optional: FieldValue where Wrapped: SingularValue {
  init(wireValues: [WireValue]) { self = wireValues.last.map { Wrapped(wireValue: $0) } }
  var wireValues: [WireValue] { map { [$0.wireValue] } ?? [] }
}

extension Array: FieldValue where Element: SingularValue {
  init(wireValues: [WireValue]) { self = wireValues.map { Element(wireValue: $0) } }
  var wireValues: [WireValue] { map { $0.wireValue } }
}

extension Dictionary: FieldValue where Key == String, Value: SingularValue {
  init(wireValues: [WireValue]) {
    let pairs = wireValues.map(\.asPair).map { (String(wireValue: $0.first), Value(wireValue: $0.second)) }
    self.init(pairs) { _, last in last }
  }

  /// Sorted, so that equal maps have equal bytes.
  var wireValues: [WireValue] { sorted { $0.key < $1.key }.map { .pair($0.key.wireValue, $0.value.wireValue) } }
}
