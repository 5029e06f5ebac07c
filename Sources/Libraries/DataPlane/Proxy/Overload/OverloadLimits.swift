import Glibc

/// How much the data plane may take of its host. The defaults follow from the process's own limits.
public struct OverloadLimits: Sendable, Hashable {
  /// Bytes that the process may use, those of its sockets' buffers included.
  public var memoryBytes: Int
  /// Client connections of all workers.
  public var connections: Int
  /// The most connections from one remote address, so that a single client cannot use them all.
  public var connectionsPerSource: Int
  /// Descriptors are short from this number upwards. The rest are for cluster links, storage and upstreams.
  public var descriptors: Int
  /// The limit of open files that the defaults follow from.
  private var files: Int

  /// The percentage of memory above which idle connections are evicted and clients must reconnect (Envoy's example begins to
  /// disable keep-alive there).
  static let strainPercent = 85
  /// Percent of the memory at which new requests are refused, and at which new connections are closed; the rest is for
  /// requests under way (Envoy's example: 95 and 98).
  static let refusePercent = 95
  static let closePercent = 98
  /// While memory is short, backlogs may hold the limit divided by this number. Below that they are not the cause.
  static let backlogShare: Int = 20
  /// The minimum memory charged to a stream with a backlog: the default window plus its send buffer.
  static let backlogBytes: Int = 320 << 10
  /// The memory charged to a call, and to a connection without one, beside their queued bytes.
  static let callBytes: Int = 32 << 10
  static let waitingBytes: Int = 8 << 10
  /// A backlogged stream is stalled once its receiver has read nothing for this long, and for this fraction of the last minute.
  static let stallTime: Duration = .seconds(1)
  static let stallShare: Double = 2 / 3
  static let backlogMemory: Duration = .seconds(60)
  /// The response code details logged for a dropped stream.
  static let droppedDetails: String = "overload_stalled_stream"
  /// Descriptors withheld from clients, for a large cluster's links, storage and the upstream connections of requests in flight.
  /// Under a low limit only a quarter is withheld.
  static let descriptorReserve = 512
  /// Descriptors that a small node needs before its first client: files, listeners, links, event loops.
  static let ownDescriptors = 64
  /// Mirrors get the descriptors divided by this number, which is what remains when every client has an upstream connection.
  static let mirrorShare: Int = 8
  /// How long a shortage stays visible, so that someone watching `top` can read it.
  static let shortageShownFor: Duration = .seconds(10)
  /// How long a memory shortage stays visible. Memory is often free again by the next check.
  static let memoryShortageShownFor: Duration = .seconds(30)
  /// The interval between checks of memory and descriptors.
  static let interval: Duration = .milliseconds(250)
  /// The check interval under memory pressure. Growth between two checks must fit in the last 15% of the limit.
  static let strainedInterval: Duration = .milliseconds(50)
  /// The check interval on a node without clients, since each check reads several kernel files.
  static let restingInterval: Duration = .seconds(1)
  /// The pause between two censuses: at least this long, and so many times as long as the last one took.
  static let censusPause: Duration = .milliseconds(10)
  static let censusTimeShare: Int = 10
  /// The limit divided by this number is freed beyond the excess, which makes a census worthwhile.
  static let evictionShare = 16
  /// A holder causes a shortage only if it has the limit divided by this number, or by the second before all workers have counted.
  static let holderShare: Int = 10
  static let evidentHolderShare: Int = 3
  /// How many times a call counts against its holder while it awaits an answer, and once it is stuck.
  static let pendingWeight: Int = 2
  static let stuckWeight: Int = 4
  /// A service is not refused while the limit divided by this number can be freed without ending a call.
  static let ampleSpareShare: Int = 4
  /// New clients may overdraw the connections by the limit divided by this number, and at least by the second.
  static let overdraftShare: Int = 8
  static let overdraftMin: Int = 8
  /// How long a client may take to speak before it can be evicted, and how long if the node has yet to read its bytes.
  static let clientGrace: Duration = .seconds(1)
  static let unreadGrace: Duration = .seconds(2)
  /// A connection without a call for this long is evicted in any shortage.
  static let longIdle: Duration = .seconds(10)
  /// How long a service that has lost calls for memory gets no new ones.
  static let barTime: Duration = .seconds(1)
  /// How long a holder's calls may keep new clients from being accepted.
  static let clogTime: Duration = .milliseconds(100)
  /// How long clients and calls wait for room before they are refused, and the pauses after which each looks again.
  static let roomWait: Duration = .seconds(3)
  static let acceptRetry: Duration = .milliseconds(1)
  static let connectRetry: Duration = .milliseconds(10)
  /// A shortage is over when the resource has been within its limit for this long.
  static let calmTime: Duration = .seconds(2)
  /// The most addresses beyond their limit whose calls are told apart. The connections of further ones are refused.
  static let crowdedSourcesMax: Int = 32
  /// Requests whose body arrives more slowly than this are evicted first (Kestrel's `MinRequestBodyDataRate`).
  static let bodyBytesPerSecondMin = 240.0
  /// The grace period before a body's data rate is checked.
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

  /// Recomputes the limits for a new open files limit, keeping the values that the operator set explicitly.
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

  /// The backlog bytes that each worker thread may keep under memory pressure.
  func bytesForBacklogs(workers: Int) -> Int { memoryBytes / Self.backlogShare / workers }

  /// The budget for long bodies buffered for an authorizer or filter. A body sent to a service has up to four copies.
  var heldBodiesBytes: Int { memoryBytes / 8 }

  /// Idle upstream connections that each of so many workers may keep: a quarter of the descriptors, since clients matter more.
  func idleUpstreams(workers: Int) -> Int { min(ProxyLimits.idleUpstreams, max(8, descriptors / 4 / max(1, workers))) }
}
