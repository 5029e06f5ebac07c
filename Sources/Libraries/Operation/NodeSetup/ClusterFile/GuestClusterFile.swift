import Primitives
import Sites

extension ClusterFile {
  /// The cluster file of a guest: a single-node site on loopback, unaffected by changes of the host's address.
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
