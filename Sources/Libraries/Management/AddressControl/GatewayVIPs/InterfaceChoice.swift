import Networking
import Primitives

/// Chooses the network interface for a gateway VIP.
enum InterfaceChoice {
  struct Obstacle: Error, Hashable {
    let reason: String
  }

  /// - Parameters:
  ///   - names: the interfaces that L2Advertisements name. If empty, the one with the narrowest subnet around the VIP is chosen.
  ///   - nodeAddress: set only if a hook moves the VIP. The interface then needs no Ethernet, and a VIP outside all subnets goes to
  ///     the interface that has this address.
  static func interface(
    for address: IPAddress, named names: [String], among all: [HostInterface], orThatOf nodeAddress: IPAddress?
  )
    throws(Obstacle) -> HostInterface
  {
    let bytes = address.bytes
    if let other = all.first(where: { $0.keeps(address) }) {
      // The cloud routes the VIP, so it is no conflict if the cloud's agent added it here or every host has it.
      if nodeAddress != nil, other.isRunning, names.isEmpty || names.contains(other.name) { return other }
      throw Obstacle(reason: "something else has put it on \(other.name); remove it there")
    }
    func subnetBits(_ interface: HostInterface) -> Int {
      interface.addresses.filter { !$0.isTransient && $0.block.contains(bytes) }.map(\.block.bits).max() ?? -1
    }
    var fitting = names.isEmpty ? all.filter { subnetBits($0) >= 0 } : all.filter { names.contains($0.name) }
    if fitting.isEmpty, names.isEmpty, let own = nodeAddress?.bytes {
      fitting = all.filter { $0.addresses.contains { $0.block.address == own } }
    }
    guard let first = fitting.first else {
      throw Obstacle(
        reason: names.isEmpty
          ? "no interface has its subnet; name one in an L2Advertisement"
          : "it has no interface \(names.joined(separator: ", "))")
    }
    let usable = fitting.filter { $0.isRunning && (nodeAddress != nil || !$0.hardware.isEmpty) }
    guard let chosen = usable.max(by: { subnetBits($0) < subnetBits($1) }) else {
      throw Obstacle(reason: first.isRunning ? "\(first.name) speaks no ARP; set an addressHook" : "\(first.name) is down")
    }
    return chosen
  }
}

extension HostInterface {
  /// Whether something other than a mesh node added the address to this interface.
  func keeps(_ address: IPAddress) -> Bool { addresses.contains { $0.block.address == address.bytes && !$0.isTransient } }
}
