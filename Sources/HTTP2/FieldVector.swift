import CNGHTTP2
import HTTPCodec

/// The fields of one outgoing header section as the library takes them: pointers into a header block, in an array that is
/// used again. The library copies values, and names that are not known (lower-casing them), before `submit` returns.
struct FieldVector {
  private var entries: UnsafeMutablePointer<nghttp2_nv>
  private var capacity = 128
  private(set) var count = 0
  private let knownNames = Self.knownNames

  /// By raw value. Never changed or freed, so the library needs no copy of them.
  nonisolated(unsafe) private static let knownNames: UnsafePointer<UnsafeBufferPointer<UInt8>> = {
    let names = UnsafeMutablePointer<UnsafeBufferPointer<UInt8>>.allocate(capacity: KnownHeader.allCases.count)
    for known in KnownHeader.allCases {
      let name = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: known.name.utf8.count)
      _ = name.initialize(from: known.name.utf8)
      (names + Int(known.rawValue)).initialize(to: UnsafeBufferPointer(name))
    }
    return UnsafePointer(names)
  }()

  private static var lastingName: UInt32 { NGHTTP2_NV_FLAG_NO_COPY_NAME.rawValue }

  init() { entries = .allocate(capacity: capacity) }

  func deallocate() { entries.deallocate() }

  var pointer: UnsafeMutablePointer<nghttp2_nv> { entries }

  mutating func removeAll() { count = 0 }

  mutating func add(_ name: StaticString, _ value: UnsafeBufferPointer<UInt8>) {
    append(UnsafeBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount), value, flags: Self.lastingName)
  }

  /// Adds the fields that may cross from one connection to another (RFC 9113 8.2.2). `bytes` are the block's.
  mutating func add(_ headers: borrowing HeaderBlock, _ bytes: UnsafeBufferPointer<UInt8>) {
    for field in headers.fields where !field.isRemoved {
      let value = UnsafeBufferPointer(rebasing: bytes[field.value])
      switch field.known {
      case .host, .connection, .keepAlive, .proxyConnection, .transferEncoding, .upgrade: continue
      case .te where !Self.isTrailers(value): continue
      case .other: append(UnsafeBufferPointer(rebasing: bytes[field.name]), value, flags: NGHTTP2_NV_FLAG_NONE.rawValue)
      default:
        let indexing = Self.isUnique(field) ? NGHTTP2_NV_FLAG_NO_INDEX : NGHTTP2_NV_FLAG_NONE
        append(knownNames[Int(field.known.rawValue)], value, flags: Self.lastingName | indexing.rawValue)
      }
    }
  }

  private mutating func append(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>, flags: UInt32) {
    if count == capacity { grow() }
    (entries + count).initialize(
      to: nghttp2_nv(
        name: UnsafeMutablePointer(mutating: name.baseAddress), value: UnsafeMutablePointer(mutating: value.baseAddress),
        namelen: name.count, valuelen: value.count, flags: UInt8(truncatingIfNeeded: flags)))
    count += 1
  }

  private mutating func grow() {
    let larger = UnsafeMutablePointer<nghttp2_nv>.allocate(capacity: capacity * 2)
    larger.moveInitialize(from: entries, count: count)
    entries.deallocate()
    entries = larger
    capacity *= 2
  }

  /// Values that differ in every request would only drive useful ones out of the peer's table; credentials must not be
  /// compared by compression (RFC 7541 7.1.3).
  private static func isUnique(_ field: HeaderField) -> Bool {
    switch field.known {
    case .requestID, .traceparent, .authorization, .contentLength, .grpcTimeout: true
    // Ten values at most, which spare both sides the Huffman code of the long name.
    case .upstreamServiceTime: field.value.count > 1
    default: false
    }
  }

  private static func isTrailers(_ value: UnsafeBufferPointer<UInt8>) -> Bool {
    let text: StaticString = "trailers"
    guard value.count == text.utf8CodeUnitCount else { return false }
    for i in value.indices where value[i] | 0x20 != text.utf8Start[i] { return false }
    return true
  }
}
