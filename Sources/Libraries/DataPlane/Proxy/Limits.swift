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
  /// processor's cache. A slow client can make a worker hold as many above `outputHighWater`.
  static let bulkBufferBytes = 128 * 1024
  /// Such buffers that a worker keeps: they are seldom held beyond one read.
  static let pooledBulkBuffers = 4
  /// Bytes of a body from which a system call of their own costs less than a copy into the output buffer.
  static let writeThroughBytes = 8 * 1024
  /// An HTTP/1 connection that is idle from one sweep to the next gives memory back. Sweeps are this time, or so many new
  /// connections, apart: clients that ask every few seconds would have it allocated again for each request.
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
  /// Request body bytes that any request may keep for another try: there may be tens of thousands.
  static let retryBodyBytes = 64 * 1024
  /// The same for a longer body, as long as there is a place for it (Envoy's `per_connection_buffer_limit_bytes`); a body beyond that makes
  /// the request unrepeatable.
  static let longBodyBytes = 1024 * 1024
  /// All such bodies of the node.
  static let keptBodiesBytes = 128 << 20
  /// Bytes of PEM that a gateway tells an application of a client's certificates; escaped they are half as many again, and a
  /// request's head has to stay within what applications read (nginx: 32 KiB in all).
  static let toldCertificatesBytesMax = 16 * 1024
  /// Bytes of the names that nodes tell each other of one head, where the mesh keeps their case: what browsers and applications
  /// send takes some 300, and it has to leave room in a table of 4 KiB (RFC 7541 4.1).
  static let spellingsBytesMax = 2048
  /// Bytes of a route's own answer that a gRPC client is told as its message: clients take 8 KiB of metadata.
  static let grpcMessageBytes = 1024
  /// Requests served in one turn from one client's pipelined bytes before others get theirs.
  static let requestsPerTurn = 64
  /// Reads of one HTTP/2 connection, and writes of it, in one turn before others get theirs.
  static let readsPerTurn = 16
  static let writesPerTurn = 16
  /// Bytes of frames gathered for one write: fills a socket's buffer, and bounds what a connection holds.
  static let framesPerWrite = 128 * 1024
  /// Bytes of frames read at once: one such write of another node, with the frame that may go beyond it.
  static let framesPerRead: Int = framesPerWrite + 32 * 1024
  /// Requests, with their exchanges, that an HTTP/2 connection keeps for its next streams.
  static let spareStreams = 128
  /// Requests with a longer head get HTTP/2 connections apart from the others. nginx, Netty and Tomcat take 8 KiB, as each counts
  /// them, and end the whole connection at more.
  static let sharedHeadBytes: Int = 6 * 1024
  /// Longer trailers of a request are not sent to such an application, since the request cannot move any more.
  static let sharedTrailerBytes: Int = 8 * 1024
  /// A node of another site that was silent for so long while requests wait for it gets a PING.
  static let silenceOfSite: Duration = .seconds(2)
  /// The borders notice a silent line or node first.
  static let pingTimeOfSite: Duration = .seconds(30)
  /// Once they have, this is left. With `silenceOfSite` it makes their three seconds.
  static let pingTimeAfterNews: Duration = .seconds(1)
  /// A response up to this size has no reason to take longer than its head, so a release judges its whole time.
  static let shortResponseBytes: UInt64 = 64 << 10
  /// 200 Mbit/s for one stream at a round trip of 80 ms.
  static let streamWindowOfSite: Int32 = 2 << 20
  /// How long connecting may take to an endpoint of another site that is known to be out of reach.
  static let connectOutOfSight: Duration = .seconds(1)
  /// Connections of one worker, source and endpoint up to which a further one is opened for calls beside bulk streams. Each takes
  /// its own share of a full line.
  static let connectionsBesideBulk: Int = 4
  /// How long opening that connection may take on a full line, and the pause between two tries. Calls wait for it only while
  /// the busy connection has no room.
  static let connectBesideBulk: Duration = .seconds(10)
  /// How long a connection to another node lies idle before it is closed.
  static let meshIdle: Duration = .seconds(3600)
  /// Stands for a timeout that a patch switches off.
  static let withoutTimeout: Duration = .seconds(365 * 86_400)
  /// Idle streams are looked for no more often.
  static let idleCheckMin: Duration = .milliseconds(50)
  /// Lines in the audit log for calls that are refused: a node writes so many in a second, and a worker some more at once. A line
  /// takes about 400 bytes, so that a flood that lasts for a day leaves 350 MB.
  static let deniedPerSecond = 10
  static let deniedAtOnce = 100
  /// The same for calls that a policy wants to have written: busy workloads have as many.
  static let auditedPerSecond = 1000
  static let auditedAtOnce = 1000
  /// Budgets of rate limits that a worker, and the node, remember having borrowed from: what is forgotten is asked for again.
  static let rateLimitBudgets = 20_000
  /// Domains of rate limits that are counted apart: a mesh has one or two.
  static let rateLimitDomains = 100
  /// Connections accepted from one listener in one turn.
  static let acceptsPerTurn = 128
  /// Idle upstream connections a worker keeps at most, where the node has descriptors enough: as many as a burst of clients needs
  /// at once, to one endpoint or to many. Closing and opening them again costs more than keeping them, some KiB each.
  static let idleUpstreams = 16_384
  /// Bytes of output buffer that an idle upstream connection keeps: room for a request's head.
  static let idleOutputBytes = 2048
  /// Endpoints of which a worker remembers how soon they close idle connections.
  static let closingTimes = 4096
  /// How long a connection to an application of this node lies idle before it is closed; applications often close theirs
  /// after 60 s, and a proxy that closes first cannot lose a request.
  static let applicationIdle: Duration = .seconds(55)
  /// An idle connection older than this is checked for a close before a request is put on it.
  static let idleCheckAfter: Duration = .milliseconds(200)
  /// How long before a peer is expected to close an idle connection no unrepeatable request is put on it.
  static let closeMargin: Duration = .milliseconds(100)
  /// How long after its beginning a request without an answer is taken for a long one (a poll, a stream), which has to ask an authorizer
  /// again when a policy names another one.
  static let answerSoon: Duration = .seconds(10)
  /// Addresses of which a worker remembers whether they are of this host, and for how long: an address that the host gets is heeded a
  /// second later at most, and nobody pays for that with every connection.
  static let hostAddresses = 1024
  static let hostAddressKnownFor: Duration = .seconds(1)
  /// Copies under way on one worker, and bytes of their bodies; more are dropped, so that a slow mirror costs a bounded
  /// amount and nothing to requests.
  static let mirrorsMax = 1024
  static let mirrorBytesMax = 16 << 20
  /// A worker that leaves a question open for so many looks stands still: 4 s, far more than a turn takes. Looks are counted in place
  /// of time, so that a process which was paused as a whole does not count.
  static let stallLooks: Int = 8
  static let stallLookInterval: Duration = .milliseconds(500)
  /// How long a mirrored copy may take.
  static let mirrorTime: Duration = .seconds(15)
  /// Calls under way on one worker to services that decide about requests: as many as a burst of clients needs when such a service
  /// is slow.
  static let serviceCallsMax = 16_384
  /// Such calls inside one another: an authorizer with a rate limit whose service has an authorizer makes three. Services that ask
  /// each other in a circle end here.
  static let serviceCallDepthMax = 6
  /// Bytes of such a service's answer: what gRPC's clients take where nobody says otherwise.
  static let serviceAnswerBytes = 4 << 20
  /// Times that such a call is tried: enough for a server that has just gone, and its successor.
  static let serviceCallTries = 3
  /// How long spans, and log records, are gathered before they are sent (Envoy).
  static let spanExportPause: Duration = .seconds(5)
  static let logExportPause: Duration = .seconds(1)
  /// Between two looks whether a receiver takes something again.
  static let exportRetryMin: Duration = .milliseconds(50)
  /// How long a node that stops waits for receivers to take what is left.
  static let exportFlushTime: Duration = .seconds(2)
  /// Bytes that a receiver of a stream has not taken above which nothing is written to it.
  static let exportStreamBytes = 1 << 20
  /// How long a stream to a receiver may last.
  static let exportStreamTime: Duration = .seconds(365 * 86_400)
  /// How long a connection that is idle when its listener closes may still bring a request: busy clients learn by
  /// `connection: close` in this time that they have to connect elsewhere.
  static let drainIdle: Duration = .seconds(1)
  /// How long an opaque connection without an idle limit is silent before its ends get TCP keepalives.
  static let idleBeforeKeepAlive: Duration = .seconds(30)
  /// Between those keepalives. Linux gives up after nine, so the connection survives a network that is away for nine minutes.
  static let idleKeepAliveSeconds: Int32 = 60
  /// From these ages on, a workload that is withdrawn is not waited for on account of an opaque connection, or of a response.
  static let lastingConnection: Duration = .seconds(5)
  static let lastingResponse: Duration = .seconds(60)
  /// Calls that wait for an endpoint of one port of a service: 100 a second through a restart of 40 s.
  static let endpointWaitersMax: Int = 4_096
  /// Between two tries of such a call. It also spreads them for the application that has just started.
  static let endpointWaitInterval: Duration = .milliseconds(200)
  /// How long connections of a listener that is gone last at most (Istio's `drainDuration`).
  static let drainOfListener: Duration = .seconds(45)
  /// Pause of `accept` when the process is out of descriptors.
  static let acceptPause: Duration = .milliseconds(100)
  /// How long what a client still sends after a final answer is swallowed, so that it can read that answer before the connection
  /// is reset: until nothing has come for the first time, and never longer than the second (nginx, `lingering_close`).
  static let lingerPause: Duration = .seconds(5)
  static let lingerTime: Duration = .seconds(30)
  /// Between two looks at an HTTP/2 connection that has sent its last frame. A peer that broke the rules gets no longer than this.
  static let lingerLook: Duration = .seconds(1)
  /// A FIN so soon after the request is a half-close rather than a client that gives up, and its probe waits for the second
  /// duration: most responses come earlier, and reach a client that reads only once in one piece.
  static let promptHalfClose: Duration = .milliseconds(20)
  static let halfCloseProbeDelay: Duration = .milliseconds(500)
  /// How long a reset waits for a reader that takes nothing. Its own buffer is full then, as it would be without the mesh.
  static let deliveryAfterReset: Duration = .seconds(30)
  /// Between TCP keepalives on a half-closed connection. Linux forgets a closed socket after 60 s, and then resets the next one.
  static let halfCloseKeepAliveSeconds: Int32 = 10
  /// Bytes of access-log lines gathered before they are handed to the sink within a turn.
  static let logBatchBytes = 64 * 1024
  /// Half a TLS record. A shorter one ends what the peer has written at once.
  static let longRecordBytes: Int = 8 * 1024
  /// More than one TLS record. A packet less saves more than the two calls for the cork cost.
  static let corkedRecordsBytes: Int = 16 * 1024 + 1
  /// Bytes a relay moves before other connections get their turn.
  static let relayBytesPerTurn = 1024 * 1024
  /// Bytes read at once from an opaque connection, and so what a slow receiver can make a worker hold for each direction.
  static let relayReadBytes = 128 * 1024
  /// The recent bytes from which a relay counts as a bulk transfer. Below them, a copy costs less than the further calls of a splice.
  static let bulkRelayBytes: Int = 48 * 1024
  /// Bytes asked of the kernel for a pipe; what a slow receiver can make it hold. Users may have 64 MiB in all.
  static let splicePipeBytes = 256 * 1024
  /// Pipes a worker keeps for reuse: two descriptors each.
  static let pooledPipes = 16
  /// Attempts at the endpoints of one opaque connection: nothing of it has been sent, so all are safe.
  static let connectAttempts = 3
  /// How long a client that could not be connected has for the first bytes of a request, to which it is answered.
  static let firstBytesAfterFailure: Duration = .seconds(1)
  /// How long a ClientHello is waited for where the connection passes without one: a server that speaks first is called this late.
  static let optionalHello: Duration = .seconds(1)
  /// A captured client of an HTTP port that is silent for longer goes to protocol detection, which counts and logs such clients.
  static let firstBytesOfCaptured: Duration = .seconds(1)
  /// How long a server's connection is kept for a captured client whose SYN has gone on. One that has given up never arrives.
  static let heldClientArrival: Duration = .seconds(2)
  /// How long a connection to an application is reused that was made from the node's address instead of the client's.
  static let hiddenClientConnection: Duration = .seconds(10)
  /// How long a connection to an undeclared port of another host waits for that host's node to say who listens there.
  static let portOwnerTimeout: Duration = .seconds(1)
  /// How long the answer holds, so that a client with many connections asks once a second.
  static let portOwnerKnownFor: Duration = .seconds(1)
  /// How long a node that has not answered is not asked again, so that its host's other programs do not suffer from it.
  static let portOwnerSilence: Duration = .seconds(5)
  /// Answers that are kept: one for each port that is called within a second.
  static let portOwnersMax: Int = 4_096
  /// Between attempts to take a queue of SYNs: the previous process soon frees it, and without the privilege it never works.
  static let synQueuePauses: ClosedRange<Duration> = .milliseconds(50)...Duration.seconds(60)
  /// How often the bytes of a long opaque connection are counted (Istio's reporting interval).
  static let tcpReportInterval: Duration = .seconds(5)
  /// Connections by which one application asks for names: programs have one for each thread at most.
  static let nameConnectionsMax = 256
  /// DNS queries of one workload that a worker answers before its other clients have their turn.
  static let nameQueriesPerTurn = 128
  static let nameConnectionIdle: Duration = .seconds(30)
  /// Responses that wait for a client of such a connection. A zone transfer comes as fast as its server sends it.
  static let nameOutputMax = 1 << 20
  /// Names the resolver remembers; addresses kept of one answer.
  static let resolvedNames = 4096
  static let addressesPerName = 32
  /// Bounds of the life that a name server gives to an answer: shorter ones would be asked for with every request, longer ones
  /// outlive what they name.
  static let resolvedForMin: Duration = .seconds(1)
  static let resolvedForMax: Duration = .seconds(3600)
  /// How long after a failure a name is asked for again.
  static let unresolvedFor: Duration = .seconds(2)
  /// Between two words of one worker that a key set lacks the key of some token, which anybody can send.
  static let missedKeyPause: Duration = .seconds(1)
  /// Key sets of which that is still to be heard: a mesh has a few.
  static let missedKeySets = 64
}

/// Settings of the operator, which tests shorten.
public struct ProxyOptions: Sendable {
  /// Time from the first byte of a head to its end (slow clients, RFC 9112).
  public var headerTimeout: Duration = .seconds(15)
  /// Time a client connection may stay open between requests.
  public var idleTimeout: Duration = .seconds(3600)
  /// Time without any byte in either direction while a request or response is under way; nil = none, as in Istio's mesh.
  public var streamIdleTimeout: Duration?
  /// Time a client may take nothing of an answer, where `streamIdleTimeout` is not set (Envoy's default for streams).
  public var stalledTimeout: Duration = .seconds(300)
  /// Time for a TLS handshake with a client.
  public var handshakeTimeout: Duration = .seconds(10)
  /// What the node may hold; beyond it clients are turned away.
  public var overload = OverloadLimits.ofThisProcess()
  /// Writes one line a request to the sink when set. Called on worker threads with whole lines; must not block for long.
  public var accessLog: (@Sendable ([UInt8]) -> Void)?
  /// Writes down decisions of authorization policies, as `accessLog` does requests.
  public var auditLog: (@Sendable ([UInt8]) -> Void)?
  /// How those lines look.
  public var accessLogFormat = AccessLogFormat.text
  /// Further logs, while `accessLog` is set.
  public var otherAccessLogs: [AccessLogOutput] = []
  /// Opens a file that configuration names for a log, as `accessLog` is one; nil where nothing can be written.
  public var openLog: (@Sendable (_ path: String) -> (@Sendable ([UInt8]) -> Void)?)?
  /// `address:port,…` of name servers; nil: those of the system's resolver.
  public var nameServers: String?
  /// Hears, on worker threads, when a receiver of spans or log records (`host:port`) takes nothing any more, and when it does again.
  public var receiverChanged: (@Sendable (_ receiver: String, _ isFailing: Bool) -> Void)?
  /// Takes the log lines of plug-ins and scripts, on worker threads.
  public var filterLog: (@Sendable (_ line: String, _ isWarning: Bool) -> Void)?
  /// Called on a worker when a shortage of file descriptors begins.
  public var ranOutOfFiles: (@Sendable () -> Void)?
  /// Called on a worker when the node begins to reset or refuse calls for lack of memory.
  public var ranOutOfMemory: (@Sendable () -> Void)?
  /// Keeps a record of who called what, from which policies are made.
  public var recordsCalls = true
  /// Whether endpoints that are Unix sockets of this very process are refused: a client of those acts as the owner of the node.
  public var refusesOwnSockets = true

  public init() {}

  /// Whether some log needs values that have to be kept until a request's end.
  var logsAskForPast: Bool { accessLogFormat.asksForPast || otherAccessLogs.contains { $0.format.asksForPast } }
}

/// A log with lines of its own.
public struct AccessLogOutput: Sendable {
  public let format: AccessLogFormat
  /// As `ProxyOptions.accessLog`.
  public let sink: @Sendable ([UInt8]) -> Void

  public init(format: AccessLogFormat, sink: @escaping @Sendable ([UInt8]) -> Void) {
    self.format = format
    self.sink = sink
  }
}
