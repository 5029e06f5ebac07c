import Cluster
import Inspection
import Membership
import Primitives

/// Distinguishes the host addresses of cluster members from other addresses outside the mesh.
struct MemberHosts {
  private let nodesByAddress: [String: String]

  /// Stopped members count too, since that is when their hosts are called by address.
  init(_ view: ClusterView) {
    let members = view.members.sorted { ($0.state.isLive ? 0 : 1, $0.name) < ($1.state.isLive ? 0 : 1, $1.name) }
    let pairs = members.flatMap { member in member.hosts.all.map { ($0, member.name.string) } }
    nodesByAddress = Dictionary(pairs) { first, _ in first }
  }

  func node(of party: CallParty) -> String? {
    party.kind == .outside ? nodesByAddress[AddressForm.unbracketed(party.name)] : nil
  }
}
