/// Where the Debian package puts a node. The files in `packaging` agree with this.
public enum InstalledNode {
  public static let unit = "mesh-node.service"
  /// Also the name of the admin group.
  public static let user = "mesh"
  public static let configurationDirectory = "/etc/mesh"
  public static let clusterFile = "\(configurationDirectory)/cluster.json"
  public static let stateDirectory = "/var/lib/mesh"
  /// The restricted ports, for a boot at which the node does not start.
  public static let guardsFile: String = "\(stateDirectory)/restricted-ports.json"
  /// Exists during maintenance, and lists the attached units that ran before, one a line.
  public static let maintenanceFile: String = "\(configurationDirectory)/maintenance"
  /// Carries the token from `mesh-node join` to the service.
  public static let tokenFile = "/run/mesh-join-token"

  /// The installed cluster file's settings.
  public static let settings = """
      "dataDirectory": "\(stateDirectory)/{node}",
      "joinSecretFile": "\(stateDirectory)/join-secret",
      "adminGroup": "\(user)",

    """
}
