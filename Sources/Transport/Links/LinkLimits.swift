import Primitives

/// Limits of frames, links and calls. Exceeding one gives an error that names it; nothing is truncated.
package enum LinkLimits {
  /// Bytes of a frame's body on the wire: with its header one frame fills one TLS record (RFC 8446 section 5.1, 2^14), so
  /// an urgent frame waits for at most one record of a bulk transfer.
  package static let fragmentBytesMax = 16_384 - FrameHeader.byteCount
  /// Bytes of one Hello: the offered certificates, with room for names.
  package static let helloBytesMax = 12_288
  /// Bytes read from a peer before its Hello is accepted: one Hello and its answer.
  package static let handshakeBytesMax = 16_384
  /// Certificate authorities one Hello may offer: the current one and its successor.
  package static let offeredAuthoritiesMax = 2
  /// Bytes of the offered certificates together.
  static let offeredBytesMax: Int = 8_192
  /// Bytes of one certificate (DER), for users of this library.
  package static let certificateBytesMax: Int = CertificateLimits.bytesMax
  /// The longest CA signature in a Hello, enough for an 8,192-bit RSA key.
  static let signatureBytesMax = 1_024
  /// The most shared keys that one Hello proves: the current key and the 16 earlier ones kept in the Raft log.
  static let memberProofsMax = 17
  /// The most frames buffered from a joining node until Raft admits it. It sends only a few, and resends lost ones.
  static let heldFramesMax = 64
  /// Bytes of human text in Reject and Goodbye.
  package static let textBytesMax = 512
  /// Bytes of a cluster name (a DNS label).
  package static let clusterNameBytesMax = 63
  /// Bytes of a join secret at least: below 128 bits a recorded proof could be guessed offline.
  package static let joinSecretBytesMin = 16

  /// Frames (fragments) waiting in one lane of one link.
  package static let laneFramesMax = 4_096
  /// The frame limit of the calls lane, sized so that the requests' share of it holds all calls that may be pending.
  package static let callsFramesMax = CallLimits.pendingMax / 3 * 4 + 4
  /// Bytes waiting in the urgent lane of one link: some Raft appends and lease renewals.
  package static let urgentBytesMax = 8 << 20
  /// The byte limit of a link's calls lane. The part reserved for requests holds 2,000 calls of 10 KB.
  package static let callsBytesMax = 32 << 20
  /// Bytes waiting in the bulk lane of one link: two snapshots.
  package static let bulkBytesMax = 64 << 20
  /// Bytes handed to TLS before more are taken from the lanes, so a late urgent frame overtakes the rest.
  package static let writeBatchBytes = 16_384
  /// Bytes written to one link before the event loop serves others.
  package static let writeTurnBytes = 262_144
  /// The most unread bulk bytes in flight. They delay an urgent frame by 1.5 ms at 700 MB per second, and allow 10 MB per second
  /// over a 100 ms round trip.
  package static let bulkWindowBytes = 1 << 20
  /// The bulk bytes between flow-control pings, few enough that a fast peer never exhausts the window.
  package static let bulkMarkBytes = 131_072
  /// Bytes read from one link before they are decoded and handed on.
  package static let deliveryBytes = 65_536
  /// Bytes read from one link before the event loop serves others.
  package static let readBatchBytes = 262_144

  /// Connections that have not finished their handshake, all sources together.
  package static let handshakesMax = 256
  /// Unfinished handshakes of one source address.
  package static let handshakesPerSourceMax = 16
  /// Failed proofs a source address may send in `proofWindow` before its connections are closed unread.
  package static let failedProofsMax = 10
  /// The time in which failed proofs are counted.
  package static let proofWindow: Duration = .seconds(60)
  /// Source addresses whose failures are remembered; the oldest is forgotten first.
  package static let failedProofSourcesMax = 1_024
  /// The most peers tracked, whether connected, being dialled or with queued frames.
  package static let peersMax = 4_096

  package static let connectTimeout: Duration = .seconds(3)
  /// The timeout for the TLS and Hello handshakes together, measured from accept or connect.
  package static let handshakeTimeout: Duration = .seconds(5)
  /// How often the connect and handshake timeouts restart when their timer fires more than `lateTimer` late.
  static let handshakeExtensionsMax: Int = 3
  static let lateTimer: Duration = .milliseconds(100)
  /// The timeout for the rest of a partly received frame.
  package static let frameTimeout: Duration = .seconds(10)
  /// The interval between keep-alive checks of all links.
  package static let keepaliveInterval: Duration = .seconds(1)
  /// The ping interval of an idle link. Dead nodes are detected by SWIM, not by links.
  package static let restInterval: Duration = .seconds(10)
  /// The accepting side waits this much longer than the dialling side, so it rarely pings.
  static let restLead: Duration = .milliseconds(2_500)
  /// A peer whose reply may have been outstanding this long is pinged at the next check.
  package static let responseTimeout: Duration = .milliseconds(500)
  /// A peer that owes a reply, at least to a ping, and sends nothing for this long is considered dead.
  package static let silenceTimeout: Duration = .seconds(3)
  /// The clock skew tolerated without a warning, in seconds. Certificates are backdated by a few seconds.
  package static let clockToleranceSeconds: Int64 = 5
  /// A peer counts as alive, and keeps its name, unless a reply has been outstanding for this long.
  package static let aliveWindow: Duration = .milliseconds(1_500)
  /// An idle link that neither side needs permanently closes after this long. An open dashboard keeps its links in use.
  package static let unusedTime: Duration = .seconds(20)
  /// Link replacements are spread over this time per `replacementsPerSpread` links. A handshake takes a few milliseconds.
  static let replacementSpread: Duration = .milliseconds(500)
  static let replacementsPerSpread: Int = 16
  /// The spread after a certificate renewal in a large cluster, whose nodes may all renew in the same minute.
  static let renewalSpread: Duration = .seconds(120)
  /// How long a retired link may stay open for outstanding replies.
  package static let retirementTimeout: Duration = .seconds(300)
  /// The delay before dialling again after connect errors.
  package static let redial = Backoff(from: .milliseconds(50), upTo: .seconds(2))
  /// The wait after the peer refused us: only a person or a new certificate changes that.
  package static let redialRefused: Duration = .seconds(10)
  /// The redial delay after a name conflict. It outlasts `aliveWindow` despite jitter, so a second refusal is a real conflict.
  static let redialForName: Duration = .seconds(4)
  /// How long to wait for the peer to read a Goodbye.
  package static let goodbyeTimeout: Duration = .seconds(1)
}
