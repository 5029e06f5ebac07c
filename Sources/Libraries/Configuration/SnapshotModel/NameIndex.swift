import Primitives

/// A hash table from host names and addresses, whatever their case, to indices. It is looked up without copying or allocating.
///
/// Unlike a `ByteTable` it can be changed: copies share their parts, as those of `ChunkedArray`.
public struct NameIndex: Sendable {
  private struct Slot: Sendable {
    /// In lower case.
    var name: [UInt8] = []
    var hash: UInt32 = 0
    /// Negative in a free slot.
    var value: Int32 = -1
  }

  /// The slots, for open addressing with linear probing. Their count is a power of two, and at most half are used.
  private var slots = ChunkedArray(repeatElement(Slot(), count: 8))
  public private(set) var count = 0
  /// Set in the copy that a table of the mesh hands out. Its short names come before all others.
  public internal(set) var home: HomeNamespace?

  /// Later duplicates of a key are ignored: the first writer owns a name.
  public init(_ pairs: [(key: [UInt8], value: Int)] = []) {
    reserve(pairs.count)
    for pair in pairs where self[pair.key] == nil { set(pair.key, to: pair.value) }
  }

  /// Keys (lower case) and values in no order, as the clients of `home` write them.
  public var pairs: [(key: [UInt8], value: Int)] {
    let stored: [(key: [UInt8], value: Int)] = slots.filter { $0.value >= 0 }.map { ($0.name, Int($0.value)) }
    guard let home else { return stored }
    let written = Set(stored.compactMap { home.writtenName(of: $0.key) })
    return written.compactMap { name in self[name].map { (key: name, value: $0) } }
  }

  public subscript(_ name: Span<UInt8>) -> Int? { value(of: name, from: home) }

  /// Looks up a name as a client in `home` writes it. A name without a dot is first tried as a short name of that namespace.
  @inline(__always) func value(of name: Span<UInt8>, from home: HomeNamespace?) -> Int? {
    if let home, let hash = home.hash(completing: name) {
      if let own = value(ofShortName: name, hash, in: home) { return own }
      // A client must not reach another namespace's short name by writing its stored form, `cart/shop`.
      if HomeNamespace.isStoredName(name) { return nil }
    }
    let value = find(name, Self.hash(name)).value
    return value < 0 ? nil : Int(value)
  }

  public subscript(_ name: [UInt8]) -> Int? { self[name.span] }

  package mutating func set(_ name: [UInt8], to value: Int) {
    reserve(count + 1)
    let hash = Self.hash(name.span)
    let found = find(name.span, hash)
    if found.value < 0 { count += 1 }
    let lowercase = name.allSatisfy { ASCII.lowercased($0) == $0 } ? name : name.map(ASCII.lowercased)
    slots.replace(at: found.place, with: Slot(name: lowercase, hash: hash, value: Int32(value)))
  }

  /// Removes a name. Names that probing had pushed past its slot move back (Knuth 6.4, Algorithm R), so that no tombstones lengthen lookups.
  package mutating func remove(_ name: [UInt8]) {
    let found = find(name.span, Self.hash(name.span))
    guard found.value >= 0 else { return }
    count -= 1
    let mask = slots.count - 1
    var gap = found.place
    var next = (gap + 1) & mask
    while slots[next].value >= 0 {
      // A name may move into the gap unless that would put it before the slot that its hash selects.
      let distanceFromHashSlot: Int = (next - Int(slots[next].hash)) & mask
      let distanceFromGap: Int = (next - gap) & mask
      if distanceFromHashSlot >= distanceFromGap {
        slots.replace(at: gap, with: slots[next])
        gap = next
      }
      next = (next + 1) & mask
    }
    slots.replace(at: gap, with: Slot())
  }

  private mutating func reserve(_ names: Int) {
    var capacity = slots.count
    while capacity < names * 2 { capacity *= 2 }
    guard capacity > slots.count else { return }
    var larger = [Slot](repeating: Slot(), count: capacity)
    for slot in slots where slot.value >= 0 {
      var place = Int(slot.hash) & (capacity - 1)
      while larger[place].value >= 0 { place = (place + 1) & (capacity - 1) }
      larger[place] = slot
    }
    slots = ChunkedArray(larger)
  }

  /// The slot of a name, or the free one that it would take.
  @inline(__always) private func find(_ name: Span<UInt8>, _ hash: UInt32) -> (place: Int, value: Int32) {
    let mask = slots.count - 1
    var place = Int(hash) & mask
    while true {
      let slot = slots[place]
      if slot.value < 0 || (slot.hash == hash && Self.equal(slot.name, name)) { return (place, slot.value) }
      place = (place + 1) & mask
    }
  }

  /// Looks up the name followed by the suffix of `home`, without joining the two.
  @inline(__always) private func value(ofShortName name: Span<UInt8>, _ hash: UInt32, in home: HomeNamespace) -> Int? {
    let mask = slots.count - 1
    var place = Int(hash) & mask
    while true {
      let slot = slots[place]
      if slot.value < 0 { return nil }
      if slot.hash == hash, home.isCompletion(slot.name, of: name) { return Int(slot.value) }
      place = (place + 1) & mask
    }
  }

  @inline(__always) private static func equal(_ stored: [UInt8], _ name: Span<UInt8>) -> Bool {
    guard stored.count == name.count else { return false }
    for i in name.indices where stored[i] != ASCII.lowercased(name[i]) { return false }
    return true
  }

  private static func hash(_ name: Span<UInt8>) -> UInt32 { UInt32(truncatingIfNeeded: FNV1a.slotHash(ignoringCase: name)) }
}
