import HTTP2
import HTTPCodec
import Primitives

/// The client's side of one request, whatever it speaks: an HTTP/1 connection between two heads, or a stream of an HTTP/2
/// connection. The exchange pulls the request's body from it, as far as it has room, and hands it the answer.
///
/// All calls come on the worker's thread. Only long parts of a body are on the wire before `flush`, and nothing needs to be after it.
protocol Downstream: AnyObject {
  /// The next event of the request's body. Data is handed to `Exchange.requestBody` before this returns.
  func nextBodyEvent() throws(MessageError) -> BodyEvent
  /// After `end`: what followed the body.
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
  /// After the head of a response that switches protocols: what comes and goes now is the body of a tunnel.
  func beginTunnel()
  /// Gives up the whole connection, which after a CONNECT carries nothing else; nil where it carries other requests.
  func giveSocket() -> SocketEnd?

  /// Something moved: the stream idle timeout starts anew.
  func touch()
  /// The request has called another port than the one before it.
  func takeTimeouts(of manager: ConnectionManager)
  /// The exchange is over and its answer whole. `keepAlive` is false when the connection cannot serve another.
  func exchangeEnded(keepAlive: Bool)
  /// Ends an answer under way: what was written of it goes out, and it is seen as cut, never as complete.
  /// An HTTP/2 client is told the code.
  func abort(_ code: HTTP2Code)
}

extension Downstream {
  func abort() { abort(.internalError) }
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
  /// Does what there is to do; for connections that gave way to others in an earlier turn.
  func process()
  /// Lets go of an old state: a connection that waits must not keep it alive.
  func adopt(_ state: ServingState)
  /// Since when nothing of worth has gone on: no request is under way, or one comes too slowly. Nil when it is busy.
  var evictableSince: Instant? { get }
  /// Requests that have begun and are not answered whole.
  var requestsUnderWay: Int { get }
  var exchanges: [Exchange] { get }
  var backlogs: [Backlog] { get }
  /// It carries datagrams.
  var isFlow: Bool { get }
  /// The listener goes: what is under way is finished, and the client told to connect elsewhere.
  func drain()
  func close()
}
