/// Bounds of the event loop and of sockets.
public enum SocketLimits {
  /// Asked for as the receive queue of a UDP port: a burst of some thousand small datagrams while its worker is busy.
  static let datagramQueueBytes: Int32 = 2 << 20
  /// Events taken from the kernel in one turn of a loop; more wait for the next turn, so timers and jobs are not starved.
  public static let loopEventsPerTurn = 256
  /// Posted jobs run in one turn of a loop, so a flood of posts does not starve sockets and timers.
  public static let loopJobsPerTurn = 256
  /// Connections the kernel queues before `accept`; above the usual `somaxconn` (4096) it clamps.
  public static let listenerBacklog: Int32 = 4096
  /// Buffers one `writev` hands over; Linux refuses more than 1024 (`UIO_MAXIOV`), and more than 64 gain nothing.
  public static let buffersPerWrite = 64
  /// Bytes that are worth huge pages, which have 2 MiB each.
  static let hugeRoomBytesMin = 8 * 1024 * 1024
  /// Free bytes of the heap that are not worth giving back: the next burst of traffic needs them again.
  public static let freeHeapBytesKept = 2 * 1024 * 1024
  /// Sockets that are kept ready for each private network: enough for a burst of connections until more sockets arrive. Each
  /// takes some 2 kB in the kernel.
  static let privateSocketsKept = 32
  /// The same for a container's DNS queries and its other address family. A resolver asks two questions at once.
  static let otherPrivateSocketsKept: Int = 8
  /// How long the process that makes them may take. It does nothing else.
  static let privateNetworkTimeout: Duration = .milliseconds(500)
  /// How long a message waits for room in systemd's queue, which is not read during a `daemon-reload`.
  static let serviceManagerTimeoutMilliseconds: Int32 = 2_000
  /// Bytes of the names in systemd's store up to which sockets keep their full ones: some 900 sockets.
  static let storedFullNameBytesMax = 32 << 10
  /// Bytes of all those names: some 8,500 sockets, where 1,000 captured workloads have 6,000. During a reload the full names of both
  /// processes may be there, and Linux allows 128 KiB (`MAX_ARG_STRLEN`).
  static let storedNameBytesMax = 92 << 10
  /// Source ports that a transparent connection tries: a port is taken only by a server of the host or by the same client.
  static let transparentPortAttempts = 64
  /// How long a client's address is not tried again after a firewall has stopped it.
  static let closedWayKnownFor: Duration = .seconds(30)
  /// How long that is reported, so that an operator who comes after the call still learns of it.
  static let closedWayReportedFor: Duration = .seconds(15 * 60)
  /// Clients for which that is remembered in one network. A host has some hundred containers.
  static let closedWaysMax: Int = 4_096
  /// For a handshake over loopback on a busy host. A proxy thread waits for it only after a connection has not been accepted at once.
  static let loopbackHandshake: Duration = .milliseconds(20)
  /// By how much such a handshake may follow a later one, where the kernel spreads packets over processors.
  static let loopbackLag: Duration = .milliseconds(2)
  /// Bytes of a Unix socket's path (`sun_path` less its NUL).
  public static let unixPathBytesMax = 107
  /// SYNs of one workload that wait for the node; as many as a listener's usual backlog. Further ones are redirected at once.
  static let heldSYNsMax: UInt32 = 1_024
}
