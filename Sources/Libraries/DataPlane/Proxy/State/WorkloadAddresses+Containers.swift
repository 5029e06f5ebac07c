import Networking
import Primitives
import SnapshotModel
import Traffic

extension WorkloadAddresses {
  /// With the addresses of the containers that are attached to this process.
  public static func onThisHost(_ snapshot: MeshSnapshot) -> WorkloadAddresses {
    WorkloadAddresses(snapshot) { local in
      local.containerNetwork?.container?.addresses.compactMap { AddressForm.text(of: $0.address) } ?? []
    }
  }
}

extension LocalWorkload {
  /// Nil unless it is an attached container.
  var containerNetwork: PrivateNetwork? {
    IPAddress(address).flatMap(PrivateNetworks.at).flatMap { $0.container == nil ? nil : $0 }
  }
}
