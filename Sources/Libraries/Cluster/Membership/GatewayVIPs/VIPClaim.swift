import Primitives

/// A node's claim on one gateway VIP, as published in its registry entry.
public struct VIPClaim: Hashable, Sendable {
  public enum Phase: UInt8, Hashable, Sendable {
    case unable = 0
    case ready = 1
    /// The node is a fallback, which takes the VIP only if no node is ready.
    case reserve = 2
    case holding = 3
    /// The node keeps the VIP while its process is replaced, although it briefly leaves the cluster.
    case reloading = 4
  }

  /// 4 or 16 bytes.
  public let address: [UInt8]
  public var phase: Phase
  /// The sequence number of the holder's claim on the VIP. Other nodes publish the highest number that they have seen.
  public var claim: UInt64
  /// The MAC address with which the node would answer for the VIP, or empty if it has none.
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

  /// Truncates the text to fit a registry entry, and strips control characters because other nodes display it.
  public mutating func report(_ text: String) {
    problem = ""
    for scalar in text.unicodeScalars where scalar.properties.generalCategory != .control {
      guard problem.utf8.count + UTF8.width(scalar) <= ElectionLimits.problemBytesMax else { return }
      problem.unicodeScalars.append(scalar)
    }
  }

  static func encode(_ vipClaims: [VIPClaim], into writer: inout ByteWriter) {
    writer.count(vipClaims.count)
    for vipClaim in vipClaims {
      writer.lengthPrefixed(vipClaim.address)
      writer.uint8(vipClaim.phase.rawValue)
      writer.varint(vipClaim.claim)
      writer.lengthPrefixed(vipClaim.hardware)
      writer.bool(vipClaim.heir != nil)
      if let heir = vipClaim.heir { writer.string(heir.string) }
      writer.string(vipClaim.problem)
    }
  }

  static func decode(_ bytes: ArraySlice<UInt8>) throws(ByteError) -> [VIPClaim] {
    var reader = ByteReader(bytes)
    var vipClaims: [VIPClaim] = []
    for _ in 0..<(try reader.count(max: ElectionLimits.addressesMax)) {
      let address = Array(try reader.lengthPrefixed(max: 16))
      guard address.count == 4 || address.count == 16, let phase = Phase(rawValue: try reader.uint8()) else { throw .malformed }
      var vipClaim = VIPClaim(address: address, phase: phase, claim: try reader.varint())
      vipClaim.hardware = Array(try reader.lengthPrefixed(max: 6))
      vipClaim.heir = try reader.bool() ? try reader.dnsLabel() : nil
      let problem = try reader.string(max: ElectionLimits.problemBytesMax)
      vipClaim.report(problem)
      guard vipClaim.claim <= ElectionLimits.claimMax, vipClaim.problem == problem else { throw .malformed }
      vipClaims.append(vipClaim)
    }
    try reader.finish()
    return vipClaims
  }
}

extension Registry {
  /// The VIP claims of all nodes that have any, sorted by node.
  public var vipClaimsByNode: [(owner: NodeName, vipClaims: [VIPClaim])] {
    ownerNames.compactMap { name in
      guard case .addresses(let vipClaims)? = entry(.addresses(name))?.content, !vipClaims.isEmpty else { return nil }
      return (name, vipClaims)
    }
  }
}
