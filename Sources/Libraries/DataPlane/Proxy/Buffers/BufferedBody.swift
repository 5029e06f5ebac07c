/// The bytes of an HTTP/2 stream that wait for their reader. They leave in parts, because a window can be more than a filter or an
/// output buffer should get at once.
struct BufferedBody {
  private var parts: [[UInt8]] = []
  private(set) var count: Int = 0

  var isEmpty: Bool { count == 0 }

  mutating func append(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard !bytes.isEmpty else { return }
    if let last = parts.indices.last, parts[last].count + bytes.count <= ProxyLimits.bulkBufferBytes {
      parts[last].append(contentsOf: bytes)
    } else {
      for start in stride(from: 0, to: bytes.count, by: ProxyLimits.bulkBufferBytes) {
        parts.append(Array(bytes[start...].prefix(ProxyLimits.bulkBufferBytes)))
      }
    }
    count += bytes.count
  }

  mutating func takePart() -> [UInt8]? {
    guard !isEmpty else { return nil }
    count -= parts[0].count
    return parts.removeFirst()
  }

  mutating func removeAll() { if !isEmpty { self = BufferedBody() } }
}
