/// Bounds of the admin API.
public enum AdminLimits {
  /// For the entry that starts or ends a release, and until the nodes serve it: room for an election.
  static let releaseChangeTime: Duration = .seconds(15)
  /// Bytes of a request body on the admin socket: the largest change that `apply` accepts, as JSON.
  public static let bodyBytesMax = 24 << 20
  /// The same on the registration socket, where every user of the host can make the node hold some: far above a registration.
  public static let openBodyBytesMax = 128 << 10
  /// Users of one workload beside its own: a server with several kinds of workers has a few.
  static let allowedUsersMax = 32
  /// Objects of one change that the audit log names; those of a change of 10,000 would make a line of 1 MB.
  static let auditedObjectsMax = 100
  /// Objects that one task writes of an export.
  static let exportedAtOnce = 1_000
  /// Endpoints of a service that `describe` names; of the others it says how many there are.
  static let endpointsShownMax = 40
  /// Authorities of one Gateway for its clients that `certificates` lists: an operator has a few, a bundle of a system some 150.
  public static let clientAuthoritiesShownMax = 20
  /// Bytes of the kernel's list of listening sockets that are read: some 100,000 of them, with 150 bytes each.
  static let socketListBytesMax = 16 << 20
  /// Between two looks of the leader for nodes that have been dead too long: well below the shortest such time.
  static let deadNodeInterval: Duration = .seconds(2)
  /// How long `forget` waits for the renewal of certificates that a dead node has signed: enough for a busy host with a thousand
  /// accounts, and well within the command's 90 s.
  static let renewalBeforeForgetting: Duration = .seconds(30)
  /// The same for a node that still runs, and may be hostile: its CA has to go, even if some calls fail meanwhile.
  static let renewalBeforeEviction: Duration = .seconds(1)
}
