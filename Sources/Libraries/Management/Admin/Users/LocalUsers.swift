import AdminProtocol
import FeatureSupport
import Glibc
import MeshActors
import Networking
import NodeSetup
import Primitives

/// The rights that the cluster file gives to users who may not use the admin socket.
public struct LocalUsers: Sendable {
  let grants: [WorkloadGrant]
  let viewerGroup: gid_t?
  let outboundPorts: Range<Int>

  public init(grants: [WorkloadGrant], viewerGroup: gid_t?, firstOutboundPort: UInt16) {
    self.grants = grants
    self.viewerGroup = viewerGroup
    outboundPorts = Int(firstOutboundPort)..<Int(firstOutboundPort) + WorkloadLimits.outboundPortSpan
  }

  /// Root and the node's own user can read the node's keys.
  static func ownsNode(_ user: uid_t) -> Bool { user == 0 || user == geteuid() }

  /// The permissions on the registration socket, which never include `administer`. Grants decide each registration.
  ///
  /// - Parameter groups: the peer's supplementary groups.
  public func permissions(of peer: PeerCredentials?, in groups: [gid_t]) -> Set<AdminPermission> {
    guard let peer else { return [] }
    let isViewer = viewerGroup.map { $0 == peer.group || groups.contains($0) } ?? false
    return isViewer || Self.ownsNode(peer.user) ? [.register, .read] : [.register]
  }
}

extension AdminPermission {
  /// The refusal as worded for the user, who never typed the API route that the audit log shows.
  func refusal(of peer: PeerCredentials?) -> String {
    let user = peer.map { "the user \(AuditedClient.name(of: $0.user))" } ?? "this user"
    let subject =
      switch self {
      case .read: "the mesh's state"
      case .register: "workloads"
      case .administer: "the mesh"
      }
    return "\(user) needs the permission to \(rawValue) \(subject). Use sudo."
  }

  func denial(of act: String, to peer: PeerCredentials) -> DeniedAction {
    let group = self == .administer ? "adminGroup" : "viewerGroup"
    return DeniedAction(
      .user(uid: peer.user), mayNot: act, needs: "the permission to \(rawValue)",
      remedy: "use sudo, or join the \(group) of the cluster file", process: peer.process)
  }
}
