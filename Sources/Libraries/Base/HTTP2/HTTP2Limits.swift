import HTTPCodec

/// Limits of one HTTP/2 connection. Every field has its unit and its reason; most become SETTINGS.
public struct HTTP2Limits: Hashable, Sendable {
  /// Streams the peer may have open at once (SETTINGS_MAX_CONCURRENT_STREAMS). RFC 9113 recommends at least 100.
  public var concurrentStreams: UInt32 = 100
  /// Streams that a client opens before it knows the server's limit.
  public var streamsBeforeSettings: UInt32 = 100
  /// Bytes of body a peer may send on a stream before we took any of them. Bounds memory per stream.
  public var streamWindow: Int32 = 256 * 1024
  /// The limit to which `WindowGrowth` may grow `streamWindow`. 2 MiB saturates 1 Gbit per second at an 8 ms RTT.
  var grownStreamWindow: Int32 = 0
  /// Bytes of body a peer may send on all streams together. Bounds memory per connection.
  public var connectionWindow: Int32 = 1024 * 1024
  /// The usual largest frame payload, bytes: the minimum of RFC 9113, so that no frame holds others up for long.
  public static let frameBytes: Int = FrameHead.payloadBytesMax
  /// The largest payload that we accept (SETTINGS_MAX_FRAME_SIZE), and that we send in a DATA frame if the peer allows it. Each
  /// forwarded frame costs the proxy a system call.
  public var longFrameBytes: Int = frameBytes
  /// Limits on decoded header bytes (RFC 9113 6.5.2: name + value + 32), header count and trailer bytes. Excess gets 431.
  public var message = MessageLimits()
  /// The most uncompressed header bytes that we send. Received and configured headers already have their own limits.
  public var sentHeadBytes = 1024 * 1024
  /// A header section may have this many small CONTINUATION frames, and the size of this many full frames plus one. 60 KiB
  /// fit into four frames; more are an attack (CVE-2024-28182).
  public var continuations = 8
  /// The burst (as in Envoy) and per-second budget for rapid resets and resets caused by client errors. Each completed stream
  /// earns one more, so a client that resets less than half of its streams never hits the limit.
  public var resetBurst = 500
  public var resetsPerSecond = 33
  /// A client's reset is rapid if it comes this soon after the request, and before the response. Later resets are bounded by
  /// `concurrentStreams`, and client deadlines can cause any number of them.
  public static let rapidResetTime: Duration = .milliseconds(100)
  /// After so many broken streams a client should use another connection. Servers count resets against the connection, which
  /// many callers share; Netty allows 200 in half a minute.
  public var brokenStreams: Int = 100
  /// Streams that are refused without counting as resets, while the peer has not yet seen our limit. Envoy opens 1,024 at once.
  public var refusalsBeforeSettings: Int = 1024
  /// The burst and per-second budget for control frames (see `tooManyControlFrames`). Each request and each DATA frame we send
  /// earns ten more, as they justify WINDOW_UPDATE, PRIORITY and RST_STREAM frames.
  public var controlFrameBurst = 1000
  public var controlFramesPerSecond = 100
  /// PING and SETTINGS acknowledgements waiting to be written: more only wait when the peer does not read.
  public var acknowledgements = 256
  /// SETTINGS entries in one frame: RFC 9113 knows seven.
  public var settings = 32
  /// Bytes of body a stream buffers for a peer that does not read; the writer pauses above it.
  public var streamSendBuffer = 64 * 1024
  /// The most body bytes buffered across all streams of a connection before writers pause.
  public var connectionSendBuffer = 1024 * 1024
  /// After an early response, the rest of the request is read and dropped until the user resets the stream. Otherwise the stream
  /// is reset at once (RFC 9113 8.1), at which httpx and Java's client hang, and curl 7.88 drops the response.
  public var swallowsUnwantedBodies: Bool = false
  /// Whether small responses take priority over large ones. Otherwise streams are served round-robin.
  public var sharesBandwidth: Bool = false
  /// Limits unacknowledged data with a `FlightWindow`. Meant for relayed connections, as TCP cannot see a relay's buffers.
  public var limitsFlight: Bool = false

  public init() {}

  /// Limits for downstream clients, with Envoy's stream limit. Beyond it, Java's client fails and gRPC's waits.
  public static let downstream: HTTP2Limits = {
    var limits = HTTP2Limits()
    limits.concurrentStreams = 1024
    limits.swallowsUnwantedBodies = true
    return limits
  }()

  /// For the proxy's connections to applications. A response head of up to 1 MiB fails its own stream, and not the connection.
  public static let upstream: HTTP2Limits = {
    var limits = HTTP2Limits()
    limits.continuations = 64
    return limits
  }()

  /// Between nodes: few connections with many streams, and a peer with a verified identity.
  public static let mesh: HTTP2Limits = {
    var limits = HTTP2Limits()
    limits.concurrentStreams = 1024
    limits.streamsBeforeSettings = 1024
    limits.grownStreamWindow = 2 * 1024 * 1024
    limits.connectionWindow = 16 * 1024 * 1024
    // Keeps a node below its peer's `resetBurst`, even if its clients also cancel every stream that is still open.
    limits.brokenStreams = 900
    limits.resetBurst = 2000
    limits.resetsPerSecond = 1000
    limits.controlFrameBurst = 10_000
    limits.controlFramesPerSecond = 1000
    limits.connectionSendBuffer = 8 * 1024 * 1024
    // Leave room for the client's headers plus those the node adds. Each header also counts 32 extra bytes here.
    limits.message.fields += 28
    limits.message.headBytes += 128 * 32 + 12 * 1024
    limits.continuations += 1
    limits.sharesBandwidth = true
    limits.longFrameBytes = 128 * 1024
    return limits
  }()
}
