/// Bounds of the event loop and of sockets.
public enum SocketLimits {
  /// The receive buffer size requested for a UDP port. It holds thousands of small datagrams while the worker is busy.
  static let datagramQueueBytes: Int32 = 2 << 20
  /// The most epoll events per loop iteration, so that timers and jobs are not starved.
  public static let loopEventsPerTurn = 256
  /// The most posted jobs per loop iteration, so that a flood of posts does not starve sockets and timers.
  public static let loopJobsPerTurn = 256
  /// The time of a loop iteration after which no further step of long work begins. A full TLS handshake takes longer.
  static let loopStepSlice: Duration = .microseconds(250)
  /// The most time that a busy loop gives to such steps in one iteration.
  static let loopStepTimeMax: Duration = .milliseconds(5)
  /// Connections the kernel queues before `accept`; above the usual `somaxconn` (4096) it clamps.
  public static let listenerBacklog: Int32 = 4096
  /// The smallest allocation that requests huge pages, which are 2 MiB each.
  static let hugeRoomBytesMin = 8 * 1024 * 1024
  /// The free heap bytes that are not returned to the system, because the next traffic burst needs them again.
  public static let freeHeapBytesKept = 2 * 1024 * 1024
  /// Sockets that are kept ready for each private network: enough for a burst of connections until more sockets arrive. Each
  /// takes some 2 kB in the kernel.
  static let privateSocketsKept = 32
  /// The pool size for a container's DNS sockets and its other address family. A resolver sends two queries at once.
  static let otherPrivateSocketsKept: Int = 8
  /// The timeout for the helper process that creates sockets in a namespace, which is its only job.
  static let privateNetworkTimeout: Duration = .milliseconds(500)
  /// How long a message waits for room in systemd's queue, which is not read during a `daemon-reload`.
  static let serviceManagerTimeoutMilliseconds: Int32 = 2_000
  /// The limit on the total bytes of names in systemd's store: about 11,000 sockets (1,000 captured workloads use 6,000). Linux
  /// allows 128 KiB (`MAX_ARG_STRLEN`), and during a reload the store may also hold the 32 KiB of full names that 0.6.0 uses.
  static let storedNameBytesMax = 92 << 10
  /// The most source ports that a transparent connection tries. Only a host server or the same client can occupy one.
  static let transparentPortAttempts = 64
  /// How long a client's IP is not used as the source address again after a firewall has blocked it.
  static let closedWayKnownFor: Duration = .seconds(30)
  /// How long a blocked client address is reported, so that an operator who looks later still sees it.
  static let closedWayReportedFor: Duration = .seconds(15 * 60)
  /// The most blocked client addresses remembered per namespace. A host has a few hundred containers.
  static let closedWaysMax: Int = 4_096
  /// The timeout for a loopback TCP handshake on a busy host. A proxy thread waits only if it does not complete at once.
  static let loopbackHandshake: Duration = .milliseconds(20)
  /// How far a loopback handshake may lag behind one started later, when the kernel spreads packets across CPUs.
  static let loopbackLag: Duration = .milliseconds(2)
  /// Bytes of a socket list of the kernel that are read: some 100,000 sockets, with 150 bytes each.
  static let socketListBytesMax: Int = 16 << 20
  /// Bytes of a Unix socket's path (`sun_path` less its NUL).
  public static let unixPathBytesMax = 107
  /// The most SYNs held per workload, a typical listen backlog. Further SYNs are redirected without awaiting a verdict.
  static let heldSYNsMax: UInt32 = 1_024
}
