import Glibc

/// How much the data plane may take of its host. The defaults follow from the process's own limits.
public struct OverloadLimits: Sendable, Hashable {
  /// Bytes that the process may use, those of its sockets' buffers included.
  public var memoryBytes: Int
  /// Client connections of all workers.
  public var connections: Int
  /// Client connections from one address that is not this host: no client can take them all.
  public var connectionsPerSource: Int
  /// Descriptor number from which on no client is taken; those above are kept for links, storage and upstream connections.
  public var descriptors: Int
  /// The limit of open files that the defaults follow from.
  private var files: Int

  /// Percent of the memory or of the connections from which on idle connections make room, and clients connect anew (Envoy's
  /// example begins to disable keep-alive there).
  static let strainPercent = 85
  /// Percent of the memory at which new requests are refused, and at which new connections are closed; the rest is for
  /// requests under way (Envoy's example: 95 and 98).
  static let refusePercent = 95
  static let closePercent = 98
  /// While memory is short, backlogs may hold one part in so many of it. Below that they are not the cause.
  static let backlogShare: Int = 20
  /// What a stream with a backlog counts for at least: the usual window and its send buffer.
  static let backlogBytes: Int = 320 << 10
  /// Such a stream has stalled when its receiver has taken nothing for so long, and for this share of the stream's last minute.
  static let stallTime: Duration = .seconds(1)
  static let stallShare: Double = 2 / 3
  static let backlogMemory: Duration = .seconds(60)
  /// In the access log.
  static let droppedDetails: String = "overload_stalled_stream"
  /// Descriptors kept from clients: links of a large cluster, the disk, and upstream connections of the requests under way. Of few
  /// descriptors a quarter, so that some are left for clients.
  static let descriptorReserve = 512
  /// Descriptors that a small node needs before its first client: files, listeners, links, event loops.
  static let ownDescriptors = 64
  /// Copies for mirrors get one in so many descriptors, which is what remains when every client has an upstream connection.
  static let mirrorShare: Int = 8
  /// Long enough for somebody who watches `top` to read it.
  static let shortageShownFor: Duration = .seconds(10)
  /// The same for memory, which is often free again after one look.
  static let memoryShortageShownFor: Duration = .seconds(30)
  /// Between two looks at memory and descriptors.
  static let interval: Duration = .milliseconds(250)
  /// The same while memory is short: what new streams bring between two looks has to fit above the limit's 85 percent.
  static let strainedInterval: Duration = .milliseconds(50)
  /// The same on a node without clients: a look reads several files of the kernel.
  static let restingInterval: Duration = .seconds(1)
  /// Before idle connections are looked for again, after there were none.
  static let evictionPause: Duration = .milliseconds(10)
  /// Idle connections that go at once, as a part of all: looking through all of them is worth it then.
  static let evictionShare = 16
  /// A request body that came more slowly than this is the first to go when room is needed (Kestrel's `MinRequestBodyDataRate`).
  static let bodyBytesPerSecondMin = 240.0
  /// How long a body may take its time before its rate is judged.
  static let bodyGrace: Duration = .seconds(5)

  public init(memoryBytes: Int, connections: Int, connectionsPerSource: Int, descriptors: Int) {
    self.memoryBytes = memoryBytes
    self.connections = connections
    self.connectionsPerSource = connectionsPerSource
    self.descriptors = descriptors
    files = descriptors + Self.descriptorReserve
  }

  /// From the control group, the host's memory and the limit of open files.
  public static func ofThisProcess() -> OverloadLimits {
    OverloadLimits(memoryBytes: MemoryGauge.limit(), files: filesOfThisProcess)
  }

  public static var filesOfThisProcess: Int {
    var files = rlimit()
    return getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files) == 0 ? Int(clamping: files.rlim_cur) : 1024
  }

  init(memoryBytes: Int, files: Int) {
    self.files = files
    descriptors = files - min(Self.descriptorReserve, files / 4)
    // Half for clients: each may need an upstream connection.
    connections = min(1_000_000, max(8, (descriptors - Self.ownDescriptors) / 2))
    connectionsPerSource = max(min(32, connections), connections / 2)
    self.memoryBytes = memoryBytes
  }

  /// These limits under another limit of open files. Numbers that an operator has chosen stay.
  func following(files new: Int) -> OverloadLimits {
    let defaults = OverloadLimits(memoryBytes: memoryBytes, files: files)
    var next = OverloadLimits(memoryBytes: memoryBytes, files: new)
    if connections != defaults.connections { next.connections = connections }
    if connectionsPerSource != defaults.connectionsPerSource { next.connectionsPerSource = connectionsPerSource }
    if descriptors != defaults.descriptors { next.descriptors = descriptors }
    return next
  }

  /// Clients that were admitted may use half of the reserve for their upstream connections. The proxy never takes the rest.
  var upstreamDescriptors: Int { descriptors + (files - descriptors) / 2 }

  /// The backlogs that each of so many workers keeps while memory is short.
  func bytesForBacklogs(workers: Int) -> Int { memoryBytes / Self.backlogShare / workers }

  /// Long bodies that wait for an authorizer or in a filter. On its way to a service, a body is there up to four times.
  var heldBodiesBytes: Int { memoryBytes / 8 }

  /// Idle upstream connections that each of so many workers may keep: a quarter of the descriptors, since clients matter more.
  func idleUpstreams(workers: Int) -> Int { min(ProxyLimits.idleUpstreams, max(8, descriptors / 4 / max(1, workers))) }
}
