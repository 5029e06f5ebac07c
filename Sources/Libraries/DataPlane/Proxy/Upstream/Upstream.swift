import HTTP2
import HTTPCodec
import Networking
import Telemetry
import Traffic

/// The endpoint's side of one attempt: an HTTP/1 connection, or a stream of an HTTP/2 connection. It reports the response to an
/// `UpstreamObserver`.
protocol Upstream: AnyObject {
  /// Takes a request's head. Body and end follow. The head is not changed: `inout` spares the caller a copy of its property.
  func begin(_ head: inout RequestHead, for observer: any UpstreamObserver)
  /// Bytes of the request's body, or of a tunnel.
  func write(_ body: UnsafeBufferPointer<UInt8>)
  /// The request is complete; in a tunnel, the client has nothing more to say.
  func end(trailers: HeaderBlock?)
  /// Bytes the endpoint has not taken.
  var pendingOutput: Int { get }
  /// Asks for `upstreamCanTakeMore` once there is room, perhaps from within the next `flush`.
  func waitForRoom()
  func flush()
  /// Stops reading until `resume`: the client takes bytes more slowly than they come.
  func pause()
  func resume()
  /// Bytes of the response that have come within its window during a pause.
  var heldBytes: Int { get }
  /// Cancels the attempt; the observer gets no further events for it.
  func cancel()
  /// After a 101 response, turns the upstream into an end of a relay. The observer gets no further events.
  func upgrade(for call: any MovableCall) -> any TCPEnd

  /// The endpoint's node is overdue with an answer that does not depend on the application.
  var isNodeLate: Bool { get }
  /// Where the endpoint is, for logs.
  var addressText: String { get }
  var localAddressText: String { get }
  /// Requests go as streams of one HTTP/2 connection.
  var isHTTP2: Bool { get }
  /// The TLS session; nil without TLS.
  var tls: TLSSession? { get }
}

/// A call on a connection to another node, which may fall silent.
protocol MovableCall: AnyObject {
  /// The call's service has another healthy endpoint that its client could use.
  var hasOtherEndpoint: Bool { get }
  /// Called again and again while the silence lasts. It is no failure: the attempt goes on unless the call cancels it.
  func upstreamIsLate(_ silence: Silence)
}

/// What a silent connection knows about one of its calls.
struct Silence {
  /// A new connection to the same node might work.
  var mayReconnect: Bool
  /// The node answers probes, so its state keeps no calls away from the endpoint.
  var isUnexplained: Bool = false
  var isBetweenSites: Bool = false
  /// The request is on the connection, and may run at any time.
  var isSent: Bool = false
  /// Nothing has come from the peer since the request was sent.
  var isStale: Bool = false

  func describe(in input: inout RetryInput) {
    input.isSent = isSent
    input.isStale = isStale
    input.isBetweenSites = isBetweenSites
  }
}

/// The events of an upstream, for the exchange. All calls come on the worker's thread.
protocol UpstreamObserver: MovableCall {
  /// A connection is there; `begin` can be called on this upstream.
  func upstreamConnected(_ upstream: any Upstream)
  /// An interim (1xx) response; the observer may change it as it passes.
  func upstreamInterim(_ head: inout ResponseHead)
  /// The final response's head, or the switch to another protocol (101); the observer may change it as it passes.
  func upstreamResponded(_ head: inout ResponseHead)
  /// Bytes of the response's body, or of a tunnel.
  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>)
  /// The response is complete. The upstream releases or closes itself.
  func upstreamEnded(trailers: HeaderBlock?)
  /// The attempt has failed. The upstream releases or closes itself.
  func upstreamFailed(_ failure: UpstreamFailure)
  /// Room for more of the request body.
  func upstreamCanTakeMore()
  /// Writes to the client what the calls before have queued.
  func flushClient()
  /// The endpoint is a `LegacyHTTP` workload.
  var toleratesLegacyResponses: Bool { get }
}

extension UpstreamObserver {
  var toleratesLegacyResponses: Bool { false }
}

/// Why an attempt failed, and whether the server may have seen the request.
struct UpstreamFailure: Equatable {
  enum Reason: Equatable {
    /// No connection came about: refused, unreachable, timed out, or TLS failed.
    case connect(ProxyError.ConnectFailure)
    /// The peer said that it did not process the request, so it is safe elsewhere: a refused stream, or one beyond GOAWAY's
    /// last (RFC 9113 8.7).
    case notProcessed
    /// The peer closed in an orderly way before the response was complete.
    case closed
    /// The connection broke, or the peer reset the stream.
    case reset
    /// The response was not valid HTTP.
    case malformed(MessageError)
  }

  var reason: Reason
  /// Whether the server may have seen the request: bytes were sent, and it did not report them as unprocessed. This cannot be
  /// derived from `reason`.
  let isSent: Bool
  /// A reused connection ended before any response byte, because the peer had closed it while it was idle.
  var isStale = false
  /// Whether the peer has stopped responding altogether, so that other requests should avoid it for now.
  var isSilent = false
  /// Whether a whole cross-site connection ended, which is more often caused by a border node than by the endpoint.
  var isBetweenSites: Bool = false
  /// The whole connection to another node of this site has ended.
  var isNodeLost: Bool = false
  var cause: HTTP2Cause?

  static let noExtendedConnect = UpstreamFailure(
    .malformed(MessageError(.noExtendedConnect, status: 502)), isSent: false)

  init(_ reason: Reason, isSent: Bool = true, isStale: Bool = false) {
    self.reason = reason
    self.isSent = isSent
    self.isStale = isStale
  }

  /// Nil for a malformed message, which a retry would not fix.
  var outcome: AttemptOutcome? {
    switch reason {
    case .connect: .connectFailed
    case .notProcessed: .notProcessed
    case .closed, .reset: isNodeLost && isSent ? .nodeLost : .reset
    case .malformed: nil
    }
  }

  func describe(in input: inout RetryInput) {
    input.isSent = isSent
    input.isStale = isStale
    input.isBetweenSites = isBetweenSites
  }

  /// Envoy's transport failure reason, for the log.
  var transportFailure: String {
    switch reason {
    case .connect(.refused): "delayed_connect_error:_Connection_refused"
    case .connect(.timedOut): "connection_timeout"
    case .connect(.unreachable): "delayed_connect_error:_No_route_to_host"
    case .connect(.outOfFiles): "Too_many_open_files"
    case .connect(.tls(_, let why)): "TLS_error:_\(why.replacing(" ", with: "_"))"
    case .connect(.noLocalPort): "Cannot_assign_requested_address"
    case .connect(.dns): "dns_resolution_failure"
    case .connect(.notGranted(let right)): "needs_\(right)"
    case .malformed(let error): error.reason.rawValue
    case .notProcessed, .closed, .reset: cause.map { Interruption($0, at: .server).token } ?? ""
    }
  }

  /// - Parameter isToNode: the attempt went to the mesh port of another node.
  func callCause(isToNode: Bool) -> CallCause {
    switch reason {
    case .connect(let failure): failure.cause(isToNode: isToNode)
    case .malformed: .invalidResponse
    case _ where isNodeLost: .nodeLost
    case .notProcessed: cause == nil ? .endedByNode : .reset
    case _ where cause?.isOwn == true: .endedByNode
    case .closed: .closed
    case .reset: .reset
    }
  }

  /// The cause that the client is told.
  var error: ProxyError {
    switch reason {
    case .connect(let failure): .connectFailed(failure)
    case .notProcessed: .notProcessed
    case .closed: cause?.isOwn == true ? .localReset : .upstreamClosed
    case .reset: cause?.isOwn == true ? .localReset : .upstreamReset
    case .malformed: .upstreamProtocolError
    }
  }
}
