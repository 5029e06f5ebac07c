import HTTPCodec

/// The request of an inbound call as one reference: policies look at it in many steps, and every copy of a head counts references to
/// its parts. It serves one request after another.
public final class InboundRequest: RequestView {
  /// Canonical, after all rewrites.
  public private(set) var head: RequestHead

  public init(_ head: RequestHead = RequestHead()) { self.head = head }

  /// Takes the place of the last request.
  public func hold(_ head: consuming RequestHead) { self.head = head }

  /// The request goes on: a change would copy all of it while it is held here, too.
  public func letGo() { head.headers = HeaderBlock() }

  public func withBytes<Result>(_ body: (Span<UInt8>) -> Result) -> Result {
    let bytes = head.headers.bytes
    return body(bytes.span)
  }
  public var methodName: Range<Int> { head.methodName }
  public var path: Range<Int> { head.path }
  public var query: Range<Int>? { head.query }
  public var target: Range<Int> { head.target }
  public var authority: Range<Int> { head.authority }
  public var host: Range<Int> { head.host }
  public var port: UInt16? { head.port }
  public func nextHeader(named name: [UInt8], from cursor: inout Int) -> Range<Int>? {
    head.nextHeader(named: name, from: &cursor)
  }
}
