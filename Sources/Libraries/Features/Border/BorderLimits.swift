import HTTP2
import HTTPCodec
import Primitives

enum BorderLimits {
  /// ALPN.
  static let protocolName: String = "mesh-site/1"
  /// In each direction. One lost packet holds up all streams of its connection.
  static let lanes: Int = 2
  /// Of one border with one site: eight borders there, each with a process that is being replaced.
  static let linksMax: Int = 16
  static let guestLinksMax: Int = 4
  /// Links that have ended and still have streams, with one site. A line that pauses often leaves one each time.
  static let endedLinksMax: Int = 64
  /// Streams that one site has open at one border. Each is a connection of one worker and identity to one port, and takes a descriptor.
  static let streamsMax: Int = 16_384
  static let guestStreamsMax: Int = 256
  /// Connections that have proved nothing yet; the oldest makes room for a new one.
  static let greetingsMax: Int = 512
  /// TCP, TLS and the greeting are three round trips, and a lost SYN is sent again after a second.
  static let greetingTime: Duration = .seconds(3)
  /// For the answer to a CONNECT. By default the caller has given up long before.
  static let openingTime: Duration = .seconds(10)
  static let redialling: Backoff = .init(from: .milliseconds(100), upTo: .seconds(1))
  static let redialAfterRefusal: Duration = .seconds(5)

  static let tick: Duration = .milliseconds(200)
  /// On a node that is no border.
  static let slowTick: Duration = .seconds(5)
  /// Between the news of a silent link and the reset of its streams that have not begun: callers shall know before they choose again.
  static let resetDelay: Duration = .milliseconds(150)
  /// How long a border that has just started lets streams wait for its links.
  static let settlingTime: Duration = .seconds(3)
  /// Below the 30 seconds after which some NATs and load balancers forget an idle connection.
  static let keepAlive: Duration = .seconds(28)
  /// How long sent bytes may go unacknowledged: within a site, and on one connection of a link whose others work.
  static let stallWithinSite: Duration = .seconds(3)
  static let stallBetweenSites: Duration = .seconds(15)

  static let readBytes: Int = 64 << 10
  /// Before other connections have their turn.
  static let readsPerTurn: Int = 16

  static let http2: HTTP2Limits = {
    var limits: HTTP2Limits = .mesh
    limits.longFrameBytes = HTTP2Limits.frameBytes
    limits.concurrentStreams = UInt32(streamsMax)
    // 400 Mbit/s at a round trip of 80 ms. The connection's window bounds the memory of a lane.
    limits.streamWindow = 4 << 20
    limits.streamSendBuffer = 256 << 10
    // When a link ends, all streams that came by it are reset at once.
    limits.resetBurst = 2 * streamsMax
    limits.message.headBytes = 4096
    return limits
  }()
}
