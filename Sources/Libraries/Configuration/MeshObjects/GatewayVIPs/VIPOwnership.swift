/// The ownership of a gateway VIP, as one node sees it.
public struct VIPOwnership: Codable, Hashable, Sendable {
  public var address: String
  /// `namespace/name`
  public var gateways: [String]
  /// Nil while no live node says that it holds the address.
  public var holder: String?
  /// The holder's claim number, which increases each time the VIP moves to another node.
  public var claim: UInt64?
  /// Live nodes that could take the address.
  public var standby: [String] = []
  /// Why the VIP may be unreachable for clients; nil if no problem is known.
  public var problem: String?
  /// Why other nodes cannot take over the VIP, each as `NODE: REASON`.
  public var obstacles: [String] = []

  public init(address: String, gateways: [String]) {
    self.address = address
    self.gateways = gateways
  }

  /// A one-sentence summary of the VIP's state.
  public var text: String {
    let state = holder.map { "\(address) is held by \($0)" } ?? "no node holds \(address)"
    return problem.map { "\(state): \($0)" } ?? state
  }
}

extension GatewayAPI.Condition {
  /// The `Programmed` condition of a served Gateway, derived from the state of its VIPs.
  static func programmed(at addresses: [String], _ ownerships: [VIPOwnership]) -> Self {
    let own = addresses.map { address in
      ownerships.first { $0.address == address } ?? VIPOwnership(address: address, gateways: [])
    }
    let message = own.map(\.text).joined(separator: "; ")
    if own.contains(where: { $0.problem != nil }) { return Self("Programmed", false, "AddressNotUsable", message) }
    let isHeld = own.allSatisfy { $0.holder != nil }
    return Self("Programmed", isHeld, isHeld ? "Programmed" : "AddressNotAssigned", message)
  }
}
