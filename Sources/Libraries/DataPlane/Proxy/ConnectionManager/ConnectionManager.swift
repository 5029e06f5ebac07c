import HTTP2
import HTTPCodec
import SnapshotModel

/// The settings by which a listener serves HTTP (Envoy, `HttpConnectionManager`): those of the node and the mesh, with the patches
/// of EnvoyFilters on top.
final class ConnectionManager: Sendable {
  /// The settings that only EnvoyFilter patches can set. `ManagedRequest` applies them.
  struct Patches: Sendable {
    var headBytes: Int?
    var headerCount: Int?
    var underscores: HeadersWithUnderscores?
    var normalizesPath = false
    var mergesSlashes = false
    var escapedSlashes = ListenerSetting.EscapedSlashes.keep
    var strippedPort: ListenerSetting.HostPort?
    var defaultHost: [UInt8]?
    var capitalisesResponses = false
    var capitalisedClusters: [PatchMatch] = []
    var serverName: String?
    var serverHeader: ListenerSetting.ServerHeader?
    var via: [UInt8]?
    var returnsRequestID = false
    var usesRemoteAddress = false
    var requestTimeout = Duration.zero
    var streamDuration = Duration.zero
    var connectionDuration = Duration.zero
    var requestsPerConnection = 0
    var tcpIdleTimeout: Duration?
    var concurrentStreams: UInt32?
    var streamWindow: Int32?
    var connectionWindow: Int32?
    var bufferBytes: Int?
    var logs: [(log: RequestLog, condition: ResponseCondition?)] = []
    var replyMappers: [LocalReplyMapper] = []
    var replyFormat: ReplyFormat?
  }

  let defaults: ProxyDefaults
  /// The limits of the HTTP parser.
  let limits: MessageLimits
  let idleTimeout: Duration
  let streamIdleTimeout: Duration?
  let headTimeout: Duration
  /// A gateway passes on the `x-request-id` of its client.
  let keepsRequestID: Bool
  let skipsForwardedFor: Bool
  /// The number of `x-forwarded-for` entries after the client's address; nil if no proxy is trusted.
  let forwardedHops: Int?
  /// Whether the gateway's own entry may be missing from `x-forwarded-for`.
  let mayLackGatewayEntry: Bool
  let patches: Patches
  let isPatched: Bool
  /// Where `patches.logs` begin in `ScopedLogs.added`.
  let firstLog: Int

  /// - Parameter parserMinimums: the lowest limits that the parser may have. Set if one connection carries requests for several
  ///   listeners.
  init(
    _ settings: [ListenerSetting], of mesh: ProxyDefaults, _ options: ProxyOptions, parserMinimums: MeshHopSettings? = nil,
    firstLog: Int = 0
  ) {
    self.firstLog = firstLog
    var defaults = mesh
    var patches = Patches()
    var idle = options.idleTimeout
    var streamIdle = options.streamIdleTimeout
    var head = options.headerTimeout
    var keepsRequestID = false
    var skipsForwardedFor = false
    for setting in settings {
      switch setting {
      case .idleTimeout(let limit): idle = limit == .zero ? ProxyLimits.withoutTimeout : limit
      case .headTimeout(let limit): head = limit == .zero ? ProxyLimits.withoutTimeout : limit
      case .streamIdleTimeout(let limit): streamIdle = limit == .zero ? nil : limit
      case .keepsRequestID, .generatesRequestID(false): keepsRequestID = true
      case .skipsForwardedFor: skipsForwardedFor = true
      default: break
      }
      defaults.apply(setting)
      patches.apply(setting)
    }
    var limits = MessageLimits()
    limits.headBytes = max(patches.headBytes ?? limits.headBytes, parserMinimums?.headBytes ?? 0)
    limits.fields = max(patches.headerCount ?? limits.fields, parserMinimums?.headerCount ?? 0)
    if parserMinimums?.preservesCase == true { defaults.headers.preservesCase = true }
    self.defaults = defaults
    self.limits = limits
    self.patches = patches
    isPatched = !settings.isEmpty
    idleTimeout = patches.connectionDuration == .zero ? idle : min(idle, patches.connectionDuration)
    streamIdleTimeout = streamIdle
    headTimeout = head
    self.keepsRequestID = keepsRequestID
    self.skipsForwardedFor = skipsForwardedFor
    let skippedHops: Int = skipsForwardedFor ? 1 : 0
    forwardedHops = defaults.trustedProxies.flatMap { $0 > 0 ? $0 - skippedHops : nil }
    mayLackGatewayEntry = parserMinimums?.gatewaySkipsForwardedFor == true
  }

  /// The timeout for a connection's first bytes. On a patched listener, the idle timeout also applies.
  var firstBytesTimeout: Duration { isPatched ? min(headTimeout, idleTimeout) : headTimeout }

  /// The HTTP/2 limits of a connection to this listener. Between nodes, patches can only raise the limits on headers.
  func http2Limits(isMesh: Bool) -> HTTP2Limits {
    var http2 = isMesh ? HTTP2Limits.mesh : .downstream
    let usual = MessageLimits()
    let extraBytes = limits.headBytes - usual.headBytes
    let extraFields = limits.fields - usual.fields
    if isMesh {
      // HTTP/2 counts 32 bytes of overhead for each field (RFC 9113 6.5.2).
      http2.message.headBytes += max(0, extraBytes) + max(0, extraFields) * 32
      http2.message.fields += max(0, extraFields)
    } else {
      http2.message = limits
      http2.concurrentStreams = patches.concurrentStreams ?? http2.concurrentStreams
      http2.streamWindow = patches.streamWindow ?? http2.streamWindow
      http2.connectionWindow = patches.connectionWindow ?? http2.connectionWindow
    }
    // Allow one more CONTINUATION frame for each half frame by which the head may exceed the usual limit between nodes.
    http2.continuations += max(0, http2.message.headBytes - HTTP2Limits.mesh.message.headBytes) / (HTTP2Limits.frameBytes / 2)
    return http2
  }
}

extension ProxyDefaults {
  fileprivate mutating func apply(_ setting: ListenerSetting) {
    switch setting {
    case .underscores(let action): underscores = action
    case .preservesCase: headers.preservesCase = true
    case .serverName(let name): headers.server = name
    case .serverHeader: headers.keepsServer = true
    case .generatesRequestID(let generates): headers.leavesOutRequestID = !generates
    case .leavesOutDebug: headers.leavesOutDebug = true
    case .tellsPort: headers.tellsPort = true
    case .trustedHops(let hops): trustedProxies = hops
    case .clientCertificate(let mode):
      gatewayClientCertificate = mode
      headers.clientCertificate = mode
    case .tellsCertificate: headers.certificateDetails.certificate = true
    case .tellsCertificateChain: headers.certificateDetails.chain = true
    default: break
    }
  }
}

extension ConnectionManager.Patches {
  fileprivate mutating func apply(_ setting: ListenerSetting) {
    switch setting {
    case .headBytes(let bytes): headBytes = bytes
    case .headerCount(let count): headerCount = count
    case .underscores(let action): underscores = action
    case .normalizesPath: normalizesPath = true
    case .mergesSlashes: mergesSlashes = true
    case .escapedSlashes(let action): escapedSlashes = action
    case .stripsHostPort(let port): strippedPort = port
    case .defaultHost(let host): defaultHost = Array(host.lowercased().utf8)
    case .capitalisesResponses: capitalisesResponses = true
    case .capitalisesRequests(let clusters): capitalisedClusters.append(clusters)
    case .serverName(let name): serverName = name
    case .serverHeader(let mode): serverHeader = mode
    case .via(let name): via = Array(name.utf8)
    case .returnsRequestID: returnsRequestID = true
    case .usesRemoteAddress: usesRemoteAddress = true
    case .requestTimeout(let limit): requestTimeout = limit
    case .streamDuration(let limit): streamDuration = limit
    case .connectionDuration(let limit): connectionDuration = limit
    case .requestsPerConnection(let count): requestsPerConnection = count
    case .concurrentStreams(let count): concurrentStreams = count
    case .streamWindow(let bytes): streamWindow = bytes
    case .connectionWindow(let bytes): connectionWindow = bytes
    case .bufferBytes(let bytes): bufferBytes = bytes
    case .accessLog(let log, let condition): logs.append((log, condition))
    case .replyMapper(let mapper): replyMappers.append(mapper)
    case .replyFormat(let format): replyFormat = format
    case .tcpIdleTimeout(let limit): tcpIdleTimeout = limit
    case .preservesCase, .generatesRequestID, .keepsRequestID, .tellsPort, .trustedHops, .skipsForwardedFor, .clientCertificate,
      .tellsCertificate, .tellsCertificateChain, .idleTimeout, .streamIdleTimeout, .headTimeout, .proxyProtocol, .keepAlive,
      .tls, .leavesOutDebug, .runsBuiltinFilters:
      break
    }
  }
}
