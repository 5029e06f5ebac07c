import Telemetry

/// Bounds of the data plane. What a client or an application can make grow is counted here, with its unit and reason.
public enum ProxyLimits {
  /// Bytes of a connection's first read buffer: holds the head and small body of nearly every request.
  static let readBufferBytes = 16 * 1024
  /// Bytes a read buffer may grow to, for long heads.
  static let readBufferBytesMax = 64 * 1024
  /// Idle read buffers a worker keeps for reuse; 4 MiB.
  static let pooledReadBuffers = 256
  /// Bytes of a response, or of HTTP/2 frames, that are read at once: a body of 64 KiB takes one read, and the buffer stays in the
  /// processor's cache. A slow client's queue can exceed `outputHighWater` by this much.
  static let bulkBufferBytes: Int = framesPerWrite
  /// The bulk buffers that a worker pools. They are seldom held beyond one read.
  static let pooledBulkBuffers = 4
  /// The body size above which a direct write costs less than a copy into the output buffer.
  static let writeThroughBytes = 8 * 1024
  /// Idle HTTP/1 connections free their buffers if unused between two sweeps. A sweep runs after this interval or this many new
  /// connections. More frequent sweeps would make polling clients reallocate for each request.
  static let idleSweepInterval: Duration = .seconds(10)
  static let acceptsPerIdleSweep = 64
  /// Pairs of route and cluster whose span names a worker keeps encoded for one tracer, 600 bytes each.
  static let spanLabels = 4096
  /// Queued bytes towards one peer above which its source is no longer read.
  static let outputHighWater = 64 * 1024
  /// Queued bytes below which the source is read again.
  static let outputLowWater = 16 * 1024
  /// An output buffer that grew beyond this is given back when it is empty.
  static let outputKeptBytes = 32 * 1024
  /// Body bytes that any request may buffer for a retry. There may be tens of thousands of requests.
  static let retryBodyBytes = 64 * 1024
  /// The retry buffer for a longer body, while the node's budget allows (Envoy's `per_connection_buffer_limit_bytes`). A request
  /// with a larger body cannot be retried.
  static let longBodyBytes = 1024 * 1024
  /// The node-wide budget for long bodies buffered for retries.
  static let keptBodiesBytes = 128 << 20
  /// Bytes of client certificate PEM that a gateway forwards to an application. Escaping adds half, and the request head must
  /// stay within what applications accept (nginx: 32 KiB in all).
  static let toldCertificatesBytesMax = 16 * 1024
  /// Bytes of case-preserved header names that nodes exchange for one head. Typical messages need about 300, and the value must
  /// leave room in a 4 KiB HPACK table (RFC 7541 4.1).
  static let spellingsBytesMax = 2048
  /// Bytes of a direct response sent as `grpc-message`. gRPC clients accept 8 KiB of metadata.
  static let grpcMessageBytes = 1024
  /// Pipelined requests served for one client in one event loop iteration, before yielding to others.
  static let requestsPerTurn = 64
  /// Reads and writes on one HTTP/2 connection in one event loop iteration, before yielding to others.
  static let readsPerTurn = 16
  static let writesPerTurn = 16
  /// Bytes of frames gathered for one write. With the headers of HTTP/2 and TLS, they just fit eight records, and two of the
  /// kernel's largest packets.
  static let framesPerWrite = 127 * 1024
  /// The most frame bytes per read: another node's `framesPerWrite`, plus one frame that may overshoot it.
  static let framesPerRead: Int = framesPerWrite + 32 * 1024
  /// Requests, with their exchanges, that an HTTP/2 connection keeps for its next streams.
  static let spareStreams = 128
  /// Requests with larger headers use separate HTTP/2 connections, because nginx, Netty and Tomcat close the whole connection
  /// when headers exceed 8 KiB by their own count.
  static let sharedHeadBytes: Int = 6 * 1024
  /// Longer request trailers are not sent to an HTTP/2 application, as the request can no longer change connection.
  static let sharedTrailerBytes: Int = 8 * 1024
  /// How long a node in another site may be silent, with requests pending, before it is sent a PING.
  static let silenceOfSite: Duration = .seconds(2)
  /// The PING timeout towards another site. It is long because the borders detect a dead link or node first.
  static let pingTimeOfSite: Duration = .seconds(30)
  /// The PING timeout after border nodes report a failure. Added to `silenceOfSite`, it equals their 3 s timeout.
  static let pingTimeAfterPathChange: Duration = .seconds(1)
  /// Canary analysis uses the full duration of responses up to this size, which should take no longer than their head.
  static let shortResponseBytes: UInt64 = 64 << 10
  /// The stream window for cross-site connections, which allows 200 Mbit/s at a round-trip time of 80 ms.
  static let streamWindowOfSite: Int32 = 2 << 20
  /// How long connecting may take to an endpoint of another site that is known to be out of reach.
  static let connectOutOfSight: Duration = .seconds(1)
  /// The most connections, per worker, source and endpoint, opened to keep small calls away from bulk streams. Each takes its own
  /// share of a saturated link.
  static let connectionsBesideBulk: Int = 4
  /// The connect timeout and retry interval for a connection opened to avoid a bulk stream. Requests wait for it only while the
  /// busy connection is full.
  static let connectBesideBulk: Duration = .seconds(10)
  /// How long a connection to another node lies idle before it is closed.
  static let meshIdle: Duration = .seconds(3600)
  /// An effectively infinite timeout, used when an EnvoyFilter patch disables one.
  static let withoutTimeout: Duration = .seconds(365 * 86_400)
  /// The minimum interval between checks for idle streams.
  static let idleCheckMin: Duration = .milliseconds(50)
  /// The rate (per node) and burst (per worker) of audit log lines for denied calls. A line takes about 400 bytes, so a day-long
  /// flood leaves 350 MB.
  static let deniedPerSecond = 10
  static let deniedAtOnce = 100
  /// The audit log's rate limit for calls that match an AUDIT policy, sized for busy workloads.
  static let auditedPerSecond = 1000
  static let auditedAtOnce = 1000
  /// The rate limit budgets whose quota a worker and the node cache. An evicted one is requested again.
  static let rateLimitBudgets = 20_000
  /// The most rate limit domains with separate metrics. A typical mesh has one or two.
  static let rateLimitDomains = 100
  /// Connections accepted from one listener in one event loop iteration. Each takes some tens of microseconds.
  static let acceptsPerTurn = 16
  /// The most idle upstream connections that a worker keeps, if the node has enough descriptors. It covers a burst of clients.
  /// Keeping a connection takes a few KiB, which is cheaper than opening it again.
  static let idleUpstreams = 16_384
  /// With this many upstream connections of a worker tied to clients, a further client's login lasts for one request.
  static let connectionsOfLogins: Int = 1024
  /// Bytes of output buffer that an idle upstream connection keeps: room for a request's head.
  static let idleOutputBytes = 2048
  /// The most endpoints for which a worker remembers the server's observed idle timeout.
  static let closingTimes = 4096
  /// How long such a timeout holds after the last close that agreed with it.
  static let closingTimeKnownFor: Duration = .seconds(600)
  /// How long a connection to an application of this node lies idle before it is closed; applications often close theirs
  /// after 60 s, and a proxy that closes first cannot lose a request.
  static let applicationIdle: Duration = .seconds(55)
  /// An idle connection older than this is checked for a close before a request is put on it.
  static let idleCheckAfter: Duration = .milliseconds(200)
  /// Non-retryable requests avoid an idle connection that the server is expected to close within this time.
  static let closeMargin: Duration = .milliseconds(100)
  /// After this long without a response, a request counts as long-lived (a poll or stream), and needs authorizing again if a
  /// policy names another authorizer.
  static let answerSoon: Duration = .seconds(10)
  /// The size and TTL of a worker's cache of which addresses are local. A new host address is noticed within a second, without a
  /// lookup for each connection.
  static let hostAddresses = 1024
  static let hostAddressKnownFor: Duration = .seconds(1)
  /// The most mirrored requests in flight on one worker, and their body bytes. Further ones are dropped, so a slow mirror has a
  /// bounded cost and never affects requests.
  static let mirrorsMax = 1024
  static let mirrorBytesMax = 16 << 20
  /// A worker that leaves a query unanswered for this many checks (4 s, far above a loop iteration) is stalled. Counting checks
  /// instead of time excludes pauses of the whole process.
  static let stallLooks: Int = 8
  static let stallLookInterval: Duration = .milliseconds(500)
  /// How long a mirrored copy may take.
  static let mirrorTime: Duration = .seconds(15)
  /// The most calls in flight from one worker to authorizers and rate limit services: enough for a burst while one is slow.
  static let serviceCallsMax = 16_384
  /// The maximum nesting of service calls, which breaks cycles. For example, an authorizer whose rate limit service has an
  /// authorizer nests three deep.
  static let serviceCallDepthMax = 6
  /// The maximum response size of an authorizer or rate limit service, as in gRPC clients by default.
  static let serviceAnswerBytes = 4 << 20
  /// The attempts per call to an authorizer or rate limit service, enough to get past a server that was just replaced.
  static let serviceCallTries = 3
  /// How long spans, and log records, are gathered before they are sent (Envoy).
  static let spanExportPause: Duration = .seconds(5)
  static let logExportPause: Duration = .seconds(1)
  /// The back-off between retries to a telemetry receiver that is failing.
  static let exportRetryMin: Duration = .milliseconds(50)
  /// How long a node that stops waits for receivers to take what is left.
  static let exportFlushTime: Duration = .seconds(2)
  /// The backlog in bytes on a stream to a telemetry receiver above which nothing more is written.
  static let exportStreamBytes = 1 << 20
  /// How long a stream to a receiver may last.
  static let exportStreamTime: Duration = .seconds(365 * 86_400)
  /// How long an idle connection stays open after its listener has closed. A client that sends a request in this time gets
  /// `connection: close`, and so learns to connect elsewhere.
  static let drainIdle: Duration = .seconds(1)
  /// How long an opaque connection without an idle limit is silent before its ends get TCP keepalives.
  static let idleBeforeKeepAlive: Duration = .seconds(30)
  /// The TCP keepalive interval. Linux gives up after nine probes, so a connection survives a nine-minute outage.
  static let idleKeepAliveSeconds: Int32 = 60
  /// Draining a workload does not wait for opaque connections or responses older than these ages.
  static let lastingConnection: Duration = .seconds(5)
  static let lastingResponse: Duration = .seconds(60)
  /// The most requests that wait for an endpoint of one service port: 100 per second during a 40 s restart.
  static let endpointWaitersMax: Int = 4_096
  /// The retry interval of a call that waits for an endpoint. It also spreads the load on a newly started application.
  static let endpointWaitInterval: Duration = .milliseconds(200)
  /// How long connections of a listener that is gone last at most (Istio's `drainDuration`).
  static let drainOfListener: Duration = .seconds(45)
  /// Pause of `accept` when the process is out of descriptors.
  static let acceptPause: Duration = .milliseconds(100)
  /// After a final response, client input is discarded so that the client can read it before a reset: until a silence of
  /// `lingerPause`, and for at most `lingerTime` (nginx, `lingering_close`).
  static let lingerPause: Duration = .seconds(5)
  static let lingerTime: Duration = .seconds(30)
  /// The polling interval for an HTTP/2 connection that has sent its last frame. A peer that violated the protocol gets only this
  /// long.
  static let lingerLook: Duration = .seconds(1)
  /// A FIN this soon after the request is a half-close, not an abort, so the probe byte waits for `halfCloseProbeDelay`. Most
  /// responses come sooner, and so arrive in one piece for clients that read only once.
  static let promptHalfClose: Duration = .milliseconds(20)
  static let halfCloseProbeDelay: Duration = .milliseconds(500)
  /// How long forwarding a reset waits for a stalled reader, whose receive buffer is then full, as without the mesh.
  static let deliveryAfterReset: Duration = .seconds(30)
  /// The TCP keepalive interval on a half-closed connection. A Linux peer that has closed resets probes after 60 s.
  static let halfCloseKeepAliveSeconds: Int32 = 10
  /// Bytes of access log lines buffered before they are flushed within an event loop iteration.
  static let logBatchBytes = 64 * 1024
  /// Nearly a full TLS record. A shorter record marks the end of one write by the peer.
  static let longRecordBytes: Int = 16_000
  /// Bytes a relay moves before other connections get their turn.
  static let relayBytesPerTurn = 1024 * 1024
  /// Bytes read at once from an opaque connection, and so what a slow receiver can make a worker hold for each direction.
  static let relayReadBytes: Int = framesPerWrite
  /// The recent byte count above which a relay uses `splice`. Below it, copying is cheaper than the extra system calls.
  static let bulkRelayBytes: Int = 48 * 1024
  /// The size of a `splice` pipe, and so the most that a slow receiver can pin. Linux allows each user 64 MiB in total.
  static let splicePipeBytes = 256 * 1024
  /// Pipes a worker keeps for reuse: two descriptors each.
  static let pooledPipes = 16
  /// The connect attempts for one TCP connection. Retrying is safe because no data has been sent yet.
  static let connectAttempts = 3
  /// After an upstream connect failure, how long to wait for the client's first bytes, so that a request can get an error
  /// response.
  static let firstBytesAfterFailure: Duration = .seconds(1)
  /// How long to wait for an optional ClientHello. Server-first protocols are delayed by this much.
  static let optionalHello: Duration = .seconds(1)
  /// A captured client of an HTTP port that is silent for longer goes to protocol detection, which counts and logs such clients.
  static let firstBytesOfCaptured: Duration = .seconds(1)
  /// How long an upstream connection waits for a captured client whose SYN was released. A client that gave up never arrives.
  static let heldClientArrival: Duration = .seconds(2)
  /// How long to reuse an application connection that had to use the node's source address instead of the client's.
  static let hiddenClientConnection: Duration = .seconds(10)
  /// How long a connection to an undeclared port of another host waits for that host's node to say who listens there.
  static let portOwnerTimeout: Duration = .seconds(1)
  /// How long a port's owner is cached, so that a client with many connections causes one query a second.
  static let portOwnerKnownFor: Duration = .seconds(1)
  /// How long to skip port owner queries to an unresponsive node, so that connections to its host are not delayed.
  static let portOwnerSilence: Duration = .seconds(5)
  /// The size of the port owner cache, which has an entry for each port that has been called.
  static let portOwnersMax: Int = 4_096
  /// The back-off for binding the SYN queue: the previous process soon frees it, but without the privilege it never works.
  static let synQueuePauses: ClosedRange<Duration> = .milliseconds(50)...Duration.seconds(60)
  /// How often the bytes of a long opaque connection are counted (Istio's reporting interval).
  static let tcpReportInterval: Duration = .seconds(5)
  /// The most DNS-over-TCP connections from one application. Programs use at most one for each thread.
  static let nameConnectionsMax = 256
  /// DNS queries of one workload that a worker answers before its other clients have their turn.
  static let nameQueriesPerTurn = 128
  static let nameConnectionIdle: Duration = .seconds(30)
  /// Bytes of responses queued for a DNS-over-TCP client. A zone transfer arrives as fast as its server sends it.
  static let nameOutputMax = 1 << 20
  /// The most names that the resolver caches, and the most addresses that it keeps for each.
  static let resolvedNames = 4096
  static let addressesPerName = 32
  /// The bounds on DNS TTLs: shorter ones would cause a lookup for each request, and longer ones would go stale.
  static let resolvedForMin: Duration = .seconds(1)
  static let resolvedForMax: Duration = .seconds(3600)
  /// Addresses that expired longer ago may be another host's by now, so a call waits for the new answer.
  static let staleAddressesServedFor: Duration = .seconds(2 * 3600)
  /// The delay before a failed lookup is repeated.
  static let unresolvedFor: Duration = .seconds(2)
  /// The minimum interval between a worker's reports that a JWKS lacks a token's key, since anyone can send such a token.
  static let missedKeyPause: Duration = .seconds(1)
  /// The most JWKS with a pending missing-key report. A mesh has only a few.
  static let missedKeySets = 64
}

/// The proxy's operator-configurable settings. Tests use shorter timeouts.
public struct ProxyOptions: Sendable {
  /// Time from the first byte of a head to its end (slow clients, RFC 9112).
  public var headerTimeout: Duration = .seconds(15)
  /// Time a client connection may stay open between requests.
  public var idleTimeout: Duration = .seconds(3600)
  /// Time without any byte in either direction while a request or response is under way; nil = none, as in Istio's mesh.
  public var streamIdleTimeout: Duration?
  /// How long a client may read none of a response if `streamIdleTimeout` is unset (Envoy's stream default).
  public var stalledTimeout: Duration = .seconds(300)
  /// How long a gateway waits for the next byte of a request's body if `streamIdleTimeout` is unset (nginx's default).
  public var bodyTimeout: Duration = .seconds(60)
  /// Time for a TLS handshake with a client.
  public var handshakeTimeout: Duration = .seconds(10)
  /// The node's resource limits, above which clients are rejected.
  public var overload = OverloadLimits.ofThisProcess()
  /// Writes one line a request to the sink when set. Called on worker threads with whole lines; must not block for long.
  public var accessLog: (@Sendable ([UInt8]) -> Void)?
  /// Writes down decisions of authorization policies, as `accessLog` does requests.
  public var auditLog: (@Sendable ([UInt8]) -> Void)?
  /// The format of access log lines.
  public var accessLogFormat = AccessLogFormat.text
  /// Further logs, while `accessLog` is set.
  public var otherAccessLogs: [AccessLogOutput] = []
  /// Opens a configured log file, and returns a sink like `accessLog`; nil if the file cannot be written.
  public var openLog: (@Sendable (_ path: String) -> (@Sendable ([UInt8]) -> Void)?)?
  /// `address:port,…` of name servers; nil: those of the system's resolver.
  public var nameServers: String?
  /// Called on worker threads when a receiver of spans or log records (`host:port`) starts failing or recovers.
  public var receiverChanged: (@Sendable (_ receiver: String, _ isFailing: Bool) -> Void)?
  /// Takes the log lines of plug-ins and scripts, on worker threads.
  public var filterLog: (@Sendable (_ line: String, _ isWarning: Bool) -> Void)?
  /// Called on a worker when the node begins to refuse or end calls at a limit.
  public var ranShort: (@Sendable (ShortageReport) -> Void)?
  /// Keeps a record of who called what, from which policies are made.
  public var recordsCalls = true
  /// Whether to reject endpoints that are this process's own Unix sockets, whose clients get the node owner's rights.
  public var refusesOwnSockets = true

  public init() {}

  /// Whether any access log format uses values that the proxy must retain until the request ends.
  var logsAskForPast: Bool { accessLogFormat.asksForPast || otherAccessLogs.contains { $0.format.asksForPast } }
}

/// An additional access log with its own format.
public struct AccessLogOutput: Sendable {
  public let format: AccessLogFormat
  /// As `ProxyOptions.accessLog`.
  public let sink: @Sendable ([UInt8]) -> Void

  public init(format: AccessLogFormat, sink: @escaping @Sendable ([UInt8]) -> Void) {
    self.format = format
    self.sink = sink
  }
}
