import Primitives

/// The source addresses of unauthenticated callers at each `Entrance`, with the time of their last call.
///
/// Each entry of the `CallRecord` keeps one bit per source address, so that more clients do not create more entries.
public struct PlainSources: Sendable {
  /// The two halves of an IPv6 address; IPv4 is mapped.
  public typealias Address = SIMD2<UInt64>

  struct Place: Sendable {
    /// An index into `last`, or −1 for an address beyond the limits.
    var index: Int16 = -1
    /// The address's bit in a mask of sources, or 0 for an authenticated caller.
    var bit: UInt32 = 0
  }

  /// The overflow bit, shared by all source addresses that exceed the tracking limits.
  private static let otherBit: UInt32 = 1 << UInt32(TelemetryLimits.plainSourcesOfEntranceMax)

  private var byEntrance: [UInt64: [(address: Address, index: Int16)]] = [:]
  private var last: [Instant] = []

  mutating func place(of address: Address, at entrance: UInt64) -> Place {
    let count = byEntrance[entrance]?.count ?? 0
    if let known = byEntrance[entrance], let position = known.firstIndex(where: { $0.address == address }) {
      return Place(index: known[position].index, bit: 1 << UInt32(position))
    }
    guard count < TelemetryLimits.plainSourcesOfEntranceMax, last.count < TelemetryLimits.plainSourcesMax else {
      return Place(bit: Self.otherBit)
    }
    let index = Int16(last.count)
    byEntrance[entrance, default: []].append((address, index))
    last.append(.zero)
    return Place(index: index, bit: 1 << UInt32(count))
  }

  mutating func note(_ place: Place, at now: Instant) { if place.index >= 0 { last[Int(place.index)] = now } }

  /// Returns the source addresses in a bit mask, or nil if the mask includes untracked addresses (`otherBit`).
  func sources(_ bits: UInt32, at entrance: UInt64) -> [(address: Address, last: Instant)]? {
    guard bits & Self.otherBit == 0 else { return nil }
    return (byEntrance[entrance] ?? []).enumerated().filter { bits >> $0.offset & 1 == 1 }
      .map { ($0.element.address, last[Int($0.element.index)]) }
  }
}
