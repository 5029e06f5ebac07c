import HTTPCodec

/// Limits of one HTTP/2 connection. Every field has its unit and its reason; most become SETTINGS.
public struct HTTP2Limits: Hashable, Sendable {
  /// Streams the peer may have open at once (SETTINGS_MAX_CONCURRENT_STREAMS). RFC 9113 recommends at least 100.
  public var concurrentStreams: UInt32 = 100
  /// Streams that a client opens before it knows the server's limit.
  public var streamsBeforeSettings: UInt32 = 100
  /// Bytes of body a peer may send on a stream before we took any of them. Bounds memory per stream.
  public var streamWindow: Int32 = 256 * 1024
  /// The most bytes to which `WindowGrowth` widens that window. 2 MiB fill a line of 1 Gbit/s with a round trip of 8 ms.
  var grownStreamWindow: Int32 = 0
  /// Bytes of body a peer may send on all streams together. Bounds memory per connection.
  public var connectionWindow: Int32 = 1024 * 1024
  /// The usual largest frame payload, bytes: the minimum of RFC 9113, so that no frame holds others up for long.
  public static let frameBytes: Int = FrameHead.payloadBytesMax
  /// The largest payload that a peer may send (SETTINGS_MAX_FRAME_SIZE), and that we send in a DATA frame if it allows that too.
  /// A proxy passes each frame on with a system call.
  public var longFrameBytes: Int = frameBytes
  /// Decoded header section: bytes (name + value + 32 each, RFC 9113 6.5.2), fields, trailer bytes. Over it 431.
  public var message = MessageLimits()
  /// Bytes of a header section that we send, uncompressed. It was bounded when it came in, and by what configuration adds.
  public var sentHeadBytes = 1024 * 1024
  /// Small CONTINUATION frames of one header section, and the whole frames that it may fill after its first. 60 KiB fit into four
  /// frames; more are an attack (CVE-2024-28182).
  public var continuations = 8
  /// Rapid resets, and resets by a client's fault, in a burst (as in Envoy); and per second after that. A stream that ends
  /// properly earns one, so a client that resets less than half of its streams never meets this limit.
  public var resetBurst = 500
  public var resetsPerSecond = 33
  /// A client's reset is rapid if it comes this soon after the request, and before the response. Later ones are bounded by
  /// `concurrentStreams`, and deadlines bring them in any number.
  public static let rapidResetTime: Duration = .milliseconds(100)
  /// After so many broken streams a client should use another connection. Servers count resets against the connection, which
  /// many callers share; Netty allows 200 in half a minute.
  public var brokenStreams: Int = 100
  /// Streams that are refused without counting as resets, while the peer has not yet seen our limit. Envoy opens 1,024 at once.
  public var refusalsBeforeSettings: Int = 1024
  /// Frames without work (see `tooManyControlFrames`) in a burst, and per second after that. Each request and each DATA
  /// frame we send earns ten, as they justify WINDOW_UPDATE, PRIORITY and RST_STREAM frames.
  public var controlFrameBurst = 1000
  public var controlFramesPerSecond = 100
  /// PING and SETTINGS acknowledgements waiting to be written: more only wait when the peer does not read.
  public var acknowledgements = 256
  /// SETTINGS entries in one frame: RFC 9113 knows seven.
  public var settings = 32
  /// Bytes of body a stream buffers for a peer that does not read; the writer pauses above it.
  public var streamSendBuffer = 64 * 1024
  /// The same for all streams of a connection together.
  public var connectionSendBuffer = 1024 * 1024
  /// After an early response, the rest of the request is read and dropped until the user resets the stream. Otherwise the stream
  /// is reset at once (RFC 9113 8.1), at which httpx and Java's client hang, and curl 7.88 drops the response.
  public var swallowsUnwantedBodies: Bool = false
  /// Large responses wait for the small ones. Otherwise all streams take turns.
  public var sharesBandwidth: Bool = false
  /// Keeps the unacknowledged data within a `FlightWindow`. For a connection that relays carry, whose buffers TCP does not see.
  public var limitsFlight: Bool = false

  public init() {}

  /// For the proxy's clients. Java's client fails beyond the limit of streams, and gRPC's waits; Envoy allows as many.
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
    // With the streams that are open by then, a node stays below the burst, whatever its clients cancel.
    limits.brokenStreams = 900
    limits.resetBurst = 2000
    limits.resetsPerSecond = 1000
    limits.controlFrameBurst = 10_000
    limits.controlFramesPerSecond = 1000
    limits.connectionSendBuffer = 8 * 1024 * 1024
    // What a node took from its client, and what it added to it, has to fit: a head of HTTP/1 counts 32 bytes more for each
    // field here.
    limits.message.fields += 28
    limits.message.headBytes += 128 * 32 + 12 * 1024
    limits.continuations += 1
    limits.sharesBandwidth = true
    limits.longFrameBytes = 128 * 1024
    return limits
  }()
}
