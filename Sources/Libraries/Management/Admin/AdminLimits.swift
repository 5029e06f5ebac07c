/// Bounds of the admin API.
public enum AdminLimits {
  /// Bytes of a request body on the admin socket: the largest change that `apply` accepts, as JSON.
  public static let bodyBytesMax = 24 << 20
  /// The body limit on the registration socket, where any local user can occupy memory. Registrations are far smaller.
  public static let openBodyBytesMax = 128 << 10
  /// The most additional users allowed for one workload. A server with several kinds of workers needs a few.
  static let allowedUsersMax = 32
  /// Objects of one change that the audit log names; those of a change of 10,000 would make a line of 1 MB.
  static let auditedObjectsMax = 100
  /// The number of objects that each task of an export serialises.
  static let exportedAtOnce = 1_000
  /// Endpoints of a service that `describe` names; of the others it says how many there are.
  static let endpointsShownMax = 40
  /// The client CAs that `certificates` lists per Gateway. An operator has a few, a system bundle about 150.
  public static let clientAuthoritiesShownMax = 20
  /// How often the leader checks for nodes that have been dead too long: well below the shortest such threshold.
  static let deadNodeInterval: Duration = .seconds(2)
  /// How long `forget` waits for the renewal of certificates that a dead node has signed: enough for a busy host with a thousand
  /// accounts, and well within the command's 90 s.
  static let renewalBeforeForgetting: Duration = .seconds(30)
  /// The renewal wait if the node still runs and may be hostile: its CA must be removed even if some calls fail.
  static let renewalBeforeEviction: Duration = .seconds(1)
}
