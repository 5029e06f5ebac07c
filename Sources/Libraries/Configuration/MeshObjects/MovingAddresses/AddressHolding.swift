/// Who holds a moving address, as one node sees it.
public struct AddressHolding: Codable, Hashable, Sendable {
  public var address: String
  /// `namespace/name`
  public var gateways: [String]
  /// Nil while no live node says that it holds the address.
  public var holder: String?
  /// The holder's claim, which rises with each move.
  public var claim: UInt64?
  /// Live nodes that could take the address.
  public var standby: [String] = []
  /// Why clients may not reach the address; nil when nothing is known against it.
  public var problem: String?
  /// Why other nodes cannot take it, each as `NODE: REASON`.
  public var obstacles: [String] = []

  public init(address: String, gateways: [String]) {
    self.address = address
    self.gateways = gateways
  }

  /// One sentence.
  public var text: String {
    let state = holder.map { "\(address) is held by \($0)" } ?? "no node holds \(address)"
    return problem.map { "\(state): \($0)" } ?? state
  }
}

extension GatewayAPI.Condition {
  /// `Programmed` of a Gateway that is served, by the state of its moving addresses.
  static func programmed(at addresses: [String], _ holdings: [AddressHolding]) -> Self {
    let own = addresses.map { address in
      holdings.first { $0.address == address } ?? AddressHolding(address: address, gateways: [])
    }
    let message = own.map(\.text).joined(separator: "; ")
    if own.contains(where: { $0.problem != nil }) { return Self("Programmed", false, "AddressNotUsable", message) }
    let isHeld = own.allSatisfy { $0.holder != nil }
    return Self("Programmed", isHeld, isHeld ? "Programmed" : "AddressNotAssigned", message)
  }
}
