import Primitives

/// The logins of one policy that were ended by a logout, each until its last cookie ends. Sets only grow and expire, so nodes can
/// merge them in any order.
public struct RevokedLogins: Sendable, Equatable {
  /// The expiry of each revoked session, in Unix seconds.
  private var ends: [LoginID: UInt64] = [:]
  private static let entryBytes: Int = 24

  public init() {}

  /// The end is rounded up to an hour, so that nodes whose clocks differ seldom disagree about what has expired.
  public init(_ id: LoginID, until end: UInt64) { ends[id] = (min(end, .max - 3_600) / 3_600 + 1) * 3_600 }

  public var count: Int { ends.count }
  public func contains(_ id: LoginID) -> Bool { ends[id] != nil }

  /// Returns the logins that are new and were kept.
  @discardableResult public mutating func merge(_ other: RevokedLogins, at now: UInt64) -> RevokedLogins {
    var added = RevokedLogins()
    added.ends = other.ends.filter { $0.value > max(now, ends[$0.key] ?? 0) }
    if ends.values.contains(where: { $0 <= now }) { ends = ends.filter { $0.value > now } }
    for (id, end) in added.ends { ends[id] = end }
    guard ends.count > LoginLimits.revokedMax else { return added }
    let order: [(key: LoginID, value: UInt64)] = ends.sorted {
      ($0.value, $0.key.high, $0.key.low) < ($1.value, $1.key.high, $1.key.low)
    }
    for (id, _) in order.prefix(ends.count - LoginLimits.revokedMax) {
      ends[id] = nil
      added.ends[id] = nil
    }
    return added
  }

  /// A digest for comparing the set between nodes. The IDs are random, so their sum is sufficient.
  public func digest(at now: UInt64) -> [UInt8] {
    var writer = ByteWriter()
    writer.uint64(ends.reduce(0) { $1.value > now ? $0 &+ ($1.key.high ^ $1.key.low) : $0 })
    return writer.bytes
  }

  public var bytes: [UInt8] {
    var writer = ByteWriter(reserving: ends.count * Self.entryBytes)
    for (id, end) in ends { for number in [id.high, id.low, end] { writer.uint64(number) } }
    return writer.bytes
  }

  /// `bytes`, split into messages small enough for any node to send.
  public var messages: [[UInt8]] {
    let all = bytes
    let step = LoginLimits.revokedPerMessage * Self.entryBytes
    return stride(from: 0, to: all.count, by: step).map { Array(all[$0..<min($0 + step, all.count)]) }
  }

  public static let bytesMax: Int = LoginLimits.revokedMax * entryBytes

  /// Decodes all complete entries in the bytes.
  public init(bytes: [UInt8]) {
    var reader = ByteReader(bytes.prefix(Self.bytesMax))
    while let high = try? reader.uint64(), let low = try? reader.uint64(), let end = try? reader.uint64() {
      ends[LoginID(high: high, low: low)] = end
    }
  }
}
