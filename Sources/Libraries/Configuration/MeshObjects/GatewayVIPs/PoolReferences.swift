import Primitives

/// Checks the references between address pools, advertisements, their Gateways and the nodes.
extension References {
  func problems(of pool: IPAddressPool) -> [Problem] {
    pool.ranges.enumerated().compactMap { position, range in
      let taken = settings.nodeAddresses.filter { range.contains(AddressForm.parse($0.key) ?? []) }
      guard let (address, node) = taken.min(by: { $0.key < $1.key }) else { return nil }
      return Problem(
        severity: .error, code: Finding.Code.schema, path: (.spec / "addresses")[position],
        reason: "\(address) is the address of node \(node), which no Gateway may move",
        hint: "list only addresses that no host has")
    }
  }

  func problems(of advertisement: L2Advertisement, _ key: ObjectKey) -> [Problem] {
    advertisement.pools.enumerated().compactMap { position, name in
      guard index[ObjectKey(kind: .ipAddressPool, namespace: key.namespace, name: name)] == nil else { return nil }
      return Problem(
        severity: .warning, code: Finding.Code.referenceNotFound, path: (.spec / "ipAddressPools")[position],
        reason: "there is no IPAddressPool \(key.namespace)/\(name.prefix(253))", hint: nil)
    }
  }

  /// Addresses of a Gateway that lie in a pool which it may not use.
  func withheldAddresses(of placement: GatewayAPI.Placement) -> [Problem] {
    let fixed = placement.addresses.filter { !placement.vips.contains($0) }
    if fixed.isEmpty { return [] }
    let pools = AddressPools(among: index.all(.ipAddressPool), teams: settings.teams)
    return fixed.compactMap { address in
      pools.names(containing: address).first.map { pool in
        Problem(
          severity: .warning, code: Finding.Code.referenceNotFound, path: .spec / "addresses",
          reason: "\(address) does not move: the IPAddressPool \(pool) is not for this Gateway",
          hint: "an administrator names \(placement.gateway.namespace) in the pool's serviceAllocation.namespaces")
      }
    }
  }
}

extension GatewayAPI.Placement {
  /// Creates the Gateway's placement, including its VIPs.
  init(_ gateway: GatewayAPI.Gateway, _ key: ObjectKey, in index: ConfigurationIndex, teams: Set<String>) {
    self.init(gateway, key, in: index)
    if addresses.isEmpty { return }
    vips = AddressPools(among: index.all(.ipAddressPool), teams: teams).vips(of: self) { index[$0]?.object }
  }
}
