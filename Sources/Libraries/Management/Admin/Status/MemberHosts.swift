import Cluster
import Inspection
import Membership
import Primitives

/// Distinguishes the host addresses of cluster members from other addresses outside the mesh.
struct MemberHosts {
  private let nodesByAddress: [String: String]

  /// Stopped members count too, since that is when their hosts are called by address.
  init(_ view: ClusterView) {
    func rank(_ member: Member) -> (Int, NodeName) { (member.state.isLive ? 0 : 1, member.name) }
    let members = view.members.sorted { rank($0) < rank($1) }
    let pairs = members.flatMap { member in member.hosts.all.map { ($0, member.name.string) } }
    nodesByAddress = Dictionary(pairs) { first, _ in first }
  }

  func node(of party: CallParty) -> String? {
    party.kind == .outside ? nodesByAddress[AddressForm.unbracketed(party.name)] : nil
  }
}
