import AdminProtocol
import FeatureSupport
import HTTPServer
import Networking

extension AdminCall {
  /// The client's credentials, if its rights are limited to its grants.
  var grantee: PeerCredentials? {
    guard !permissions.contains(.administer), let peer = exchange.peer, !LocalUsers.ownsNode(peer.user) else { return nil }
    return peer
  }
}
