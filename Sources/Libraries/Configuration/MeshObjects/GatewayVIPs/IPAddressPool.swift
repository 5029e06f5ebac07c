import Primitives

/// MetalLB's IPAddressPool: the operator's permission for Gateways to make these addresses move between nodes.
public struct IPAddressPool: Hashable, Sendable {
  /// The first and the last address, of one family.
  struct Range: Hashable, Sendable {
    let first: [UInt8]
    let last: [UInt8]

    func contains(_ address: [UInt8]) -> Bool {
      address.count == first.count && !address.lexicographicallyPrecedes(first) && !last.lexicographicallyPrecedes(address)
    }

    func overlaps(_ other: Range) -> Bool { contains(other.first) || other.contains(first) }
  }

  /// `serviceAllocation`: whose Gateways may use the pool.
  struct Allocation: Hashable, Sendable {
    var namespaces: [String] = []
    var namespaceSelectors: [GatewayAPI.Selector] = []
    var gatewaySelectors: [GatewayAPI.Selector] = []
  }

  let ranges: [Range]
  /// IPv4 addresses that end in .0 or .255 are left out.
  let avoidsBuggyAddresses: Bool
  let allocation: Allocation

  /// The only namespace from which pools and advertisements are read, as in MetalLB.
  package static let namespace: String = "metallb-system"

  func contains(_ address: [UInt8]) -> Bool {
    if avoidsBuggyAddresses, address.count == 4, address[3] == 0 || address[3] == 255 { return false }
    return ranges.contains { $0.contains(address) }
  }
}

/// MetalLB's L2Advertisement: the nodes and interfaces that may have the addresses of some pools.
public struct L2Advertisement: Hashable, Sendable {
  let pools: [String]
  let poolSelectors: [GatewayAPI.Selector]
  let nodeSelectors: [GatewayAPI.Selector]
  let gatewaySelectors: [GatewayAPI.Selector]
  let interfaces: [String]

  func covers(_ pool: ObjectMeta) -> Bool {
    let coversAllPools = pools.isEmpty && poolSelectors.isEmpty
    return coversAllPools || pools.contains(pool.name) || poolSelectors.contains { $0.matches(pool.labels) }
  }
}

extension [GatewayAPI.Selector] {
  /// An empty list of selectors matches everything.
  func admit(_ labels: [String: String]) -> Bool { isEmpty || contains { $0.matches(labels) } }
}

extension IPAddressPool.Range {
  /// `192.0.2.0/28`, `192.0.2.10-192.0.2.20` or a single address.
  init?(_ text: String) {
    let ends = text.split(separator: "-", maxSplits: 1).map { AddressForm.parse(String($0.filter { $0 != " " })) }
    if ends.count == 2 {
      guard let first = ends[0], let last = ends[1], first.count == last.count, !last.lexicographicallyPrecedes(first) else {
        return nil
      }
      self.init(first: first, last: last)
    } else if let block = AddressBlock(text) {
      // For each byte of the address, the bits that lie beyond the prefix.
      let masks: [UInt8] = block.address.indices.map { UInt8.max >> Swift.max(0, block.bits - 8 * $0) }
      self.init(first: zip(block.address, masks).map { $0 & ~$1 }, last: zip(block.address, masks).map { $0 | $1 })
    } else {
      return nil
    }
  }

  /// Addresses that no neighbour on a link can call: unspecified, loopback, link-local, multicast, reserved and IPv4-mapped ones.
  fileprivate static let unusable: [IPAddressPool.Range] = [
    "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/8", "fe80::/10", "ff00::/8",
  ].compactMap { IPAddressPool.Range($0) }
}

extension IPAddressPool: FieldDecodable {
  init(_ fields: inout Fields) {
    let written = fields.strings("addresses")
    if written.isEmpty, !fields.report.hasErrors { fields.error("addresses", "required") }
    var ranges: [Range] = []
    for (index, text) in written.enumerated() {
      let path = (fields.path / "addresses")[index]
      guard let range = Range(text) else {
        fields.report.error(
          path, "'\(text.prefix(80))' is no block or range of addresses", hint: "write 192.0.2.8/29 or 192.0.2.10-192.0.2.20")
        continue
      }
      if Range.unusable.contains(where: range.overlaps) {
        fields.report.error(
          path, "\(text) has loopback, link-local, multicast or reserved addresses",
          hint: "use free addresses of the hosts' subnet")
      }
      ranges.append(range)
    }
    self.ranges = ranges
    avoidsBuggyAddresses = fields.bool("avoidBuggyIPs") ?? false
    allocation = fields.object("serviceAllocation") ?? Allocation()
    if fields.bool("autoAssign") == true {
      fields.report.notEnforced(fields.path / "autoAssign", "no address is assigned: a Gateway names it in spec.addresses")
    }
  }
}

extension IPAddressPool.Allocation: FieldDecodable {
  init(_ fields: inout Fields) {
    namespaces = fields.strings("namespaces")
    namespaceSelectors = fields.list("namespaceSelectors")
    gatewaySelectors = fields.list("serviceSelectors")
    if fields.int("priority", in: 0...Int(Int32.max)) != nil {
      fields.report.notEnforced(fields.path / "priority", "no address is assigned: a Gateway names it in spec.addresses")
    }
  }
}

extension L2Advertisement: FieldDecodable {
  init(_ fields: inout Fields) {
    pools = fields.strings("ipAddressPools")
    poolSelectors = fields.list("ipAddressPoolSelectors")
    nodeSelectors = fields.list("nodeSelectors")
    gatewaySelectors = fields.list("serviceSelectors")
    interfaces = fields.strings("interfaces")
    fields.note("preferredNodeSelectors", "all nodes that nodeSelectors admit rank alike")
    // Validate interface names as Linux does (IFNAMSIZ and `dev_valid_name`).
    for (index, name) in interfaces.enumerated()
    where !(1...15).contains(name.utf8.count)
      || name.utf8.contains(where: { $0 <= ASCII.space || $0 == ASCII.slash || $0 == ASCII.colon })
    {
      fields.report.error(
        (fields.path / "interfaces")[index], "'\(name.prefix(80))' is not the name of an interface", hint: "see: ip link")
    }
  }
}
