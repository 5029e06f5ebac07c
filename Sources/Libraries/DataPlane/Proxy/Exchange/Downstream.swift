import HTTP2
import HTTPCodec
import Networking
import Primitives

/// The client's side of one request: an HTTP/2 stream, or an HTTP/1 connection for the duration of that request. The exchange
/// pulls the request body from the downstream as buffer space allows, and hands it the response.
///
/// All calls are made on the worker's thread. Output is buffered until `flush`, except that long parts of a body may be written
/// at once. The write may also happen after `flush` has returned, for example at the end of the event loop's turn.
protocol Downstream: AnyObject {
  /// The next event of the request's body. Data is handed to `Exchange.requestBody` before this returns.
  func nextBodyEvent() throws(MessageError) -> BodyEvent
  /// See `TCPEnd.takeArriving`.
  func takeArrivingBody() -> UnsafeRawBufferPointer?
  /// The request's trailers, available after the `end` event.
  var requestTrailers: HeaderBlock? { get }
  /// Every byte of the request was taken.
  var requestIsComplete: Bool { get }

  /// An interim (1xx) response.
  func interim(_ head: borrowing ResponseHead)
  /// The final response's head. `framing` says how its body ends; `closing` that the client should connect anew.
  ///
  /// - Returns: its bytes on the wire, as far as they are known.
  func respond(_ head: borrowing ResponseHead, closing: Bool) -> Int
  /// Bytes of the response's body, or of a tunnel.
  func write(_ body: UnsafeBufferPointer<UInt8>)
  func end(trailers: HeaderBlock?)
  /// Bytes the client has not taken; `Exchange.clientCanTakeMore` tells when there is room again.
  var pendingOutput: Int { get }
  func flush()
  /// Hands over the socket after a CONNECT or a 101. Returns nil if the connection also carries other requests.
  func giveSocket() -> SocketEnd?

  /// Records activity, which restarts the stream idle timeout.
  func touch()
  /// Starts the stream idle timeout with `Exchange.bodyLimit`.
  func awaitBody(within limit: Duration)
  /// Adopts this manager's timeouts, because the request targets a different port from the previous one.
  func takeTimeouts(of manager: ConnectionManager)
  /// Called once the response is complete. `keepAlive` is false if the connection cannot serve another request.
  func exchangeEnded(keepAlive: Bool)
  /// Aborts a response in flight. Bytes already written are sent, but the client always sees it as truncated. An HTTP/2 client
  /// gets the error code.
  func abort(_ code: HTTP2Code)
  /// Resets the stream or connection at once, and frees the bytes that the client has not taken.
  func drop()
}

extension Downstream {
  func abort() { abort(.internalError) }
  func takeArrivingBody() -> UnsafeRawBufferPointer? { nil }

  func sendContinue() {
    var head = ResponseHead()
    head.begin(status: 100, framing: .none)
    interim(head)
  }
}

/// A step in the body of a message.
enum BodyEvent {
  case data
  /// Nothing more can be read now.
  case needMore
  case end
}

/// A client's connection as its worker and its port see it.
protocol ClientConnection: AnyObject {
  var caller: DownstreamConnectionInfo { get }
  /// Resumes the pending work of a connection that yielded in an earlier event loop iteration.
  func process()
  /// Switches to a new serving state, so that an idle connection does not keep the old one alive.
  func adopt(_ state: ServingState)
  /// Adds what the node holds for this connection and its streams.
  func report(to census: inout Census)
  /// The number of requests in flight.
  var requestsUnderWay: Int { get }
  /// The connection does the filtering, so that a sweep allocates nothing for the exchanges that it passes over.
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange]
  /// The address against whose limit the connection counts. It must not change while the worker has the connection.
  var countedSource: IPAddress? { get }
  /// Whether this is a UDP flow.
  var isFlow: Bool { get }
  /// Called when the listener closes: finishes requests in flight, and tells the client to connect elsewhere.
  func drain()
  func close()
}
