import Primitives
import Sites

extension ClusterFile {
  /// The cluster file of a guest: a site of one node on loopback, which no change of the host's address concerns.
  public static func text(guestOf token: SiteToken, as name: NodeName, address: String, isInstalled: Bool) -> String {
    """
    {
      "cluster": "\(token.invited)",
      "trustDomain": "\(token.guestDomain)",
    \(isInstalled ? InstalledNode.settings : "")\
      "nodes": [
        { "name": "\(name)", "address": \(JSONText.quoted(address)), "border": true }
      ]
    }

    """
  }
}
