import Primitives

/// What a node says of one moving address in its row.
public struct AddressStance: Hashable, Sendable {
  public enum Phase: UInt8, Hashable, Sendable {
    case unable = 0
    case ready = 1
    /// Takes the address only when no node is ready.
    case reserve = 2
    case holding = 3
    /// Holds the address while its process is replaced, and so is no member for a moment.
    case reloading = 4
  }

  /// 4 or 16 bytes.
  public let address: [UInt8]
  public var phase: Phase
  /// A holder's own claim; of others the highest that they know.
  public var claim: UInt64
  /// The Ethernet address by which the node would answer; empty without one.
  public var hardware: [UInt8] = []
  /// The node to which this one has handed the address over.
  public var heir: NodeName?
  public private(set) var problem: String = ""

  public init(address: [UInt8], phase: Phase, claim: UInt64) {
    self.address = address
    self.phase = phase
    self.claim = claim
  }

  public var holds: Bool { phase == .holding || phase == .reloading }
  public var isCandidate: Bool { phase == .ready || phase == .reserve }

  /// Cuts the text to what a row takes, and leaves out control characters: other nodes show it.
  public mutating func report(_ text: String) {
    problem = ""
    for scalar in text.unicodeScalars where scalar.properties.generalCategory != .control {
      guard problem.utf8.count + UTF8.width(scalar) <= ElectionLimits.problemBytesMax else { return }
      problem.unicodeScalars.append(scalar)
    }
  }

  static func encode(_ stances: [AddressStance], into writer: inout ByteWriter) {
    writer.count(stances.count)
    for stance in stances {
      writer.lengthPrefixed(stance.address)
      writer.uint8(stance.phase.rawValue)
      writer.varint(stance.claim)
      writer.lengthPrefixed(stance.hardware)
      writer.bool(stance.heir != nil)
      if let heir = stance.heir { writer.string(heir.string) }
      writer.string(stance.problem)
    }
  }

  static func decode(_ bytes: ArraySlice<UInt8>) throws(ByteError) -> [AddressStance] {
    var reader = ByteReader(bytes)
    var stances: [AddressStance] = []
    for _ in 0..<(try reader.count(max: ElectionLimits.addressesMax)) {
      let address = Array(try reader.lengthPrefixed(max: 16))
      guard address.count == 4 || address.count == 16, let phase = Phase(rawValue: try reader.uint8()) else { throw .malformed }
      var stance = AddressStance(address: address, phase: phase, claim: try reader.varint())
      stance.hardware = Array(try reader.lengthPrefixed(max: 6))
      stance.heir = try reader.bool() ? try reader.nodeName() : nil
      let problem = try reader.string(max: ElectionLimits.problemBytesMax)
      stance.report(problem)
      guard stance.claim <= ElectionLimits.claimMax, stance.problem == problem else { throw .malformed }
      stances.append(stance)
    }
    try reader.finish()
    return stances
  }
}

extension Registry {
  /// The stances of all nodes that have some, sorted by node.
  public var addressStances: [(owner: NodeName, stances: [AddressStance])] {
    ownerNames.compactMap { name in
      guard case .addresses(let stances)? = row(.addresses(name))?.content, !stances.isEmpty else { return nil }
      return (name, stances)
    }
  }
}
