import Primitives

/// The static table of HPACK, or the dynamic table of one direction of a connection (RFC 7541 2.3).
struct HPACKTable: Sendable {
  struct Entry: Sendable {
    let field: CheckedField
    fileprivate var start: UInt16
    fileprivate let nameCount: UInt16
    fileprivate let valueCount: UInt16

    var name: Range<Int> { Int(start)..<(Int(start) + Int(nameCount)) }
    var value: Range<Int> { name.upperBound..<(name.upperBound + Int(valueCount)) }
    fileprivate var size: Int { Int(nameCount) + Int(valueCount) + HPACKTable.entryOverhead }
  }

  /// The default of RFC 9113, for both directions. A larger table would pay off for few peers.
  static let capacityMax: Int = 4096
  static let entryOverhead: Int = 32
  static let staticCount: Int = 61

  /// The static table (RFC 7541 appendix A). HPACK index 1 is at `age` 0.
  static let predefined: HPACKTable = {
    var table = HPACKTable()
    for text in predefinedFields.reversed() {
      let parts = text.utf8.split(separator: UInt8(ascii: "="))
      let name = Array(parts[0])
      let value = parts.count > 1 ? Array(parts[1]) : []
      table.insert(CheckedField(name: name.span, value: value.span), name: name.span, value: value.span)
    }
    return table
  }()

  private static let predefinedFields: [String] = [
    ":authority", ":method=GET", ":method=POST", ":path=/", ":path=/index.html", ":scheme=http", ":scheme=https",
    ":status=200", ":status=204", ":status=206", ":status=304", ":status=400", ":status=404", ":status=500", "accept-charset",
    "accept-encoding=gzip, deflate", "accept-language", "accept-ranges", "accept", "access-control-allow-origin", "age",
    "allow", "authorization", "cache-control", "content-disposition", "content-encoding", "content-language",
    "content-length", "content-location", "content-range", "content-type", "cookie", "date", "etag", "expect", "expires",
    "from", "host", "if-match", "if-modified-since", "if-none-match", "if-range", "if-unmodified-since", "last-modified",
    "link", "location", "max-forwards", "proxy-authenticate", "proxy-authorization", "range", "referer", "refresh",
    "retry-after", "server", "set-cookie", "strict-transport-security", "transfer-encoding", "user-agent", "vary", "via",
    "www-authenticate",
  ]

  /// The name and then the value of each entry.
  private(set) var bytes: [UInt8] = []
  /// The entries, oldest first. Entries before index `evicted` have been evicted.
  private var entries: [Entry] = []
  private var evicted: Int = 0
  private var size: Int = 0
  private(set) var capacity: Int = capacityMax

  var count: Int { entries.count - evicted }

  /// The newest entry has the age 0.
  subscript(age age: Int) -> Entry { entries[entries.count - 1 - age] }

  mutating func resize(to capacity: Int) {
    self.capacity = capacity
    evict(downTo: capacity)
  }

  /// A field that is larger than the table empties it (RFC 7541 4.4).
  mutating func insert(_ field: CheckedField, name: Span<UInt8>, value: Span<UInt8>) {
    let needed = name.count + value.count + Self.entryOverhead
    evict(downTo: max(0, capacity - needed))
    guard needed <= capacity else { return }
    entries.append(
      Entry(field: field, start: UInt16(bytes.count), nameCount: UInt16(name.count), valueCount: UInt16(value.count)))
    bytes.append(atMost: name.count + value.count) {
      $0.write(name)
      $0.write(value)
    }
    size += needed
  }

  private mutating func evict(downTo limit: Int) {
    while size > limit {
      size -= entries[evicted].size
      evicted += 1
    }
    // Compact the storage only once much of it is evicted, so that an insertion's amortised cost is its own size.
    let unused = evicted < entries.count ? Int(entries[evicted].start) : bytes.count
    guard unused + evicted * Self.entryOverhead >= Self.capacityMax / 2 else { return }
    bytes.removeFirst(unused)
    entries.removeFirst(evicted)
    evicted = 0
    for i in entries.indices { entries[i].start -= UInt16(unused) }
  }
}
