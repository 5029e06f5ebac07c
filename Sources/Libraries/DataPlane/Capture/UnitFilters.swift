import Primitives

/// The packet filters that systemd puts on a service and its slices. They see a captured call after its redirection to loopback.
public struct UnitFilters: Sendable {
  private static let loopbackV4: [UInt8] = [127, 0, 0, 1]
  private static let loopbackV6: [UInt8] = Array(repeating: 0, count: 15) + [1]

  private let units: [UnitFacts]
  private let allowed: [AddressBlock]
  private let denied: [AddressBlock]

  /// - Parameter units: the service, then its `slices`.
  public init(of units: [UnitFacts]) {
    func blocks(_ setting: Substring) -> [AddressBlock] { units.flatMap { $0.words(setting) }.compactMap { AddressBlock($0) } }
    self.units = units
    allowed = blocks("IPAddressAllow")
    denied = blocks("IPAddressDeny")
  }

  /// Why the service could make no captured call, and what to change; nil when it could.
  public var obstacle: String? { addressObstacle ?? interfaceObstacle }

  /// What capture changes about the filters of a service that has no `obstacle`.
  public var warnings: [String] {
    var warnings: [String] = []
    if let setting = place(of: "IPAddressDeny") {
      let reachesServices = AddressBlock.virtual.allSatisfy { block in
        let isUnusedIPv6 = block.address.count == 16 && !usesIPv6
        return isUnusedIPv6 || !denies(block.address)
      }
      let advice = "forbids calls to the names of services; for those, add IPAddressAllow=\(Self.virtualBlocks), after which it"
      warnings.append("\(setting) \(reachesServices ? "" : "\(advice) ")\(Self.lostAddressLimit)")
    }
    if let setting = place(of: "RestrictNetworkInterfaces") { warnings.append("\(setting) \(Self.lostInterfaceLimit)") }
    if let setting = place(of: "IPEgressFilterPath") ?? place(of: "IPIngressFilterPath") {
      warnings.append("\(setting) sees captured calls on loopback, and they fail unless it lets them pass")
    }
    return warnings
  }

  /// Only calls to services escape the filter: other replies still come from the original destination address.
  private static let lostAddressLimit: String = "no longer limits which services the unit calls by name"
  private static let lostInterfaceLimit: String = "no longer limits the calls that pass the node"
  private static var virtualBlocks: String { AddressBlock.virtual.map { "\($0)" }.joined(separator: " ") }

  /// Whether the address is blocked. The lists of the service and its slices are merged, and "allow" wins (systemd.resource-control(5)).
  private func denies(_ address: [UInt8]) -> Bool {
    denied.contains { $0.contains(address) } && !allowed.contains { $0.contains(address) }
  }

  /// Whether the lists let the service use IPv6 besides loopback: they allow an IPv6 block, or do not deny all of IPv6.
  private var usesIPv6: Bool {
    allowed.contains { $0.address.count == 16 && $0.address != Self.loopbackV6 }
      || !denied.contains { $0.address.count == 16 && $0.bits == 0 }
  }

  private var addressObstacle: String? {
    let deniesLoopback = denies(Self.loopbackV4) || (usesIPv6 && denies(Self.loopbackV6))
    guard deniesLoopback, let setting = place(of: "IPAddressDeny") else { return nil }
    return refusal(
      setting, remedy: "add IPAddressAllow=localhost \(Self.virtualBlocks) to \(units[0]["Id"])", Self.lostAddressLimit)
  }

  /// The obstacle if the service or one of its slices forbids `lo`. A list that begins with `~` names the forbidden interfaces.
  private var interfaceObstacle: String? {
    for unit in units {
      let list = unit["RestrictNetworkInterfaces"]
      let namesLoopback = list.drop { $0 == "~" }.split(separator: " ").contains("lo")
      let forbidsLoopback = list.hasPrefix("~") ? namesLoopback : !namesLoopback
      guard !list.isEmpty, forbidsLoopback else { continue }
      return refusal(
        "RestrictNetworkInterfaces= of \(unit["Id"])", remedy: "allow the interface lo there", Self.lostInterfaceLimit)
    }
    guard !["", "lo"].contains(units[0]["BindNetworkInterface"]) else { return nil }
    return refusal("BindNetworkInterface= of \(units[0]["Id"])", remedy: "clear that setting", Self.lostInterfaceLimit)
  }

  private func refusal(_ setting: String, remedy: String, _ loss: String) -> String {
    "\(setting) forbids loopback, which captured calls and DNS queries pass; \(remedy), after which it \(loss)"
  }

  /// Names the units that have a setting, as in `IPAddressDeny= of a.service and b.slice`; nil if none has it.
  private func place(of setting: Substring) -> String? {
    let names = units.filter { !$0[setting].isEmpty }.map { $0["Id"] }
    return names.isEmpty ? nil : "\(setting)= of \(names.joined(separator: " and "))"
  }
}
