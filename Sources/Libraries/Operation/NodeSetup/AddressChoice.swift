import Networking
import Primitives

/// Chooses a replacement for an address that the host has lost.
///
/// A node's gateways move to the new address too. An address in another network could expose them: while a VPN is down, the
/// host's other networks would reach what was meant only for the VPN. So the replacement must be in the subnet that the
/// operator chose.
enum AddressChoice {
  /// A host that gets no lease gives itself such an address, on any interface.
  private static let linkLocal: AddressBlock? = AddressBlock("169.254.0.0/16")

  /// Picks the closest address in the same subnet. If that subnet's size is unknown, it has to be in the same /24 or /64 too.
  ///
  /// - Parameters:
  ///   - own: the host's addresses, each with the length of its prefix.
  ///   - earlier: the addresses at which the node last ran, with their prefix lengths. A subnet of another size is another network.
  static func replacement(for lost: IPAddress, among own: [AddressBlock], earlier: [AddressBlock]) -> String? {
    guard linkLocal?.contains(lost.bytes) == false else { return nil }
    let known = earlier.first { isInSubnet(lost, of: $0) }.map(subnetBits)
    let neighbours = own.filter { block in
      guard isInSubnet(lost, of: block) else { return false }
      return known.map { $0 == subnetBits(block) } ?? (commonBits(block, lost) >= usualBits(block))
    }
    return neighbours.max { commonBits($0, lost) < commonBits($1, lost) }.flatMap { AddressForm.text(of: $0.address) }
  }

  private static func isInSubnet(_ address: IPAddress, of block: AddressBlock) -> Bool {
    block.address.count == address.bytes.count && commonBits(block, address) >= subnetBits(block)
  }

  /// The prefix length of the address's subnet. DHCPv6, VPNs and some clouds assign an address without one, so /24 or /64 is assumed.
  private static func subnetBits(_ block: AddressBlock) -> Int {
    block.bits == block.address.count * 8 ? usualBits(block) : block.bits
  }

  private static func usualBits(_ block: AddressBlock) -> Int { block.address.count == 4 ? 24 : 64 }

  private static func commonBits(_ block: AddressBlock, _ address: IPAddress) -> Int {
    let differences = zip(block.address, address.bytes).map(^)
    guard let first = differences.firstIndex(where: { $0 != 0 }) else { return differences.count * 8 }
    return first * 8 + differences[first].leadingZeroBitCount
  }
}
