import Primitives

/// The IP addresses of a node, in canonical text: one, or on a dual-stack host one of each family.
public struct NodeHosts: Hashable, Sendable {
  public let first: String
  public let second: String?

  public init(_ first: String, second: String? = nil) {
    self.first = first
    self.second = second
  }

  public var all: [String] { second.map { [first, $0] } ?? [first] }

  /// The address at which this node is reached from `peer`; nil when the two have no family in common.
  ///
  /// Both ends choose the same family: that of their first addresses where these agree, else IPv6 where both have it.
  public func reached(from peer: NodeHosts) -> String? {
    if AddressForm.isIPv6(first) == AddressForm.isIPv6(peer.first) { return first }
    guard peer.second != nil else { return second }
    return AddressForm.isIPv6(first) ? first : second ?? first
  }
}

/// Encodes the second address as tag, length and value in a member's metadata.
extension NodeHosts {
  private static let secondAddressTag: UInt8 = 1

  public var metadata: [UInt8] {
    second.flatMap(AddressForm.parse).map { [Self.secondAddressTag, UInt8($0.count)] + $0 } ?? []
  }

  init(_ first: String, metadata: [UInt8]) {
    let length: UInt8 = AddressForm.isIPv6(first) ? 4 : 16
    let bytes = metadata.dropFirst(2).prefix(Int(length))
    let isThere = bytes.count == length && metadata.starts(with: [Self.secondAddressTag, length])
    self.init(first, second: isThere ? AddressForm.text(of: Array(bytes)) : nil)
  }
}

extension MemberRecord {
  public var hosts: NodeHosts { metadata.isEmpty ? NodeHosts(address.host) : NodeHosts(address.host, metadata: metadata) }
}
