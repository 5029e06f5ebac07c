import HTTP2
import HTTPCodec
import Primitives

enum BorderLimits {
  /// ALPN.
  static let protocolName: String = "mesh-site/1"
  /// The HTTP/2 connections of a link in each direction. One lost packet blocks all streams of its connection.
  static let lanes: Int = 2
  /// The most links from one border to one site: eight remote borders, each with an old process being replaced.
  static let linksMax: Int = 16
  static let guestLinksMax: Int = 4
  /// The most ended links to one site that still have streams. A flapping network leaves one behind each time.
  static let endedLinksMax: Int = 64
  /// The most streams from one site at one border node. Each carries one worker's connection for one identity and port, and uses
  /// a file descriptor.
  static let streamsMax: Int = 16_384
  static let guestStreamsMax: Int = 256
  /// The most unauthenticated connections. The oldest is evicted for a new one.
  static let greetingsMax: Int = 512
  /// TCP, TLS and the greeting are three round trips, and a lost SYN is sent again after a second.
  static let greetingTime: Duration = .seconds(3)
  /// The timeout for the response to a CONNECT. By default the caller gives up long before.
  static let openingTime: Duration = .seconds(10)
  static let redialling = Backoff(from: .milliseconds(100), upTo: .seconds(1))
  static let redialAfterRefusal: Duration = .seconds(5)

  static let tick: Duration = .milliseconds(200)
  /// The tick interval on a node that is not a border.
  static let slowTick: Duration = .seconds(5)
  /// The delay between reporting a dead link and resetting its unused streams, so that retries already avoid the link.
  static let resetDelay: Duration = .milliseconds(150)
  /// How long a border that has just started lets streams wait for its links.
  static let settlingTime: Duration = .seconds(3)
  /// Below the 30 seconds after which some NATs and load balancers forget an idle connection.
  static let keepAlive: Duration = .seconds(28)
  /// How long sent bytes may go unacknowledged: within a site, and on one connection of a link whose others work.
  static let stallWithinSite: Duration = .seconds(3)
  static let stallBetweenSites: Duration = .seconds(15)

  static let readBytes: Int = 64 << 10
  /// Reads on one connection before yielding to the others.
  static let readsPerTurn: Int = 16

  static let http2: HTTP2Limits = {
    var limits: HTTP2Limits = .mesh
    limits.longFrameBytes = HTTP2Limits.frameBytes
    limits.concurrentStreams = UInt32(streamsMax)
    // This allows 400 Mbit/s at a round trip of 80 ms. The connection window bounds the total memory.
    limits.streamWindow = 4 << 20
    limits.streamSendBuffer = 256 << 10
    // When a link ends, all streams that came by it are reset at once.
    limits.resetBurst = 2 * streamsMax
    limits.message.headBytes = 4096
    return limits
  }()
}
