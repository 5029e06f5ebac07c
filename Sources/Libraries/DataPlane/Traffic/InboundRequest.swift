import HTTPCodec

/// Wraps an inbound request in one reference, since many policy steps read it and copying a head retains all its parts. It is
/// reused for each request.
public final class InboundRequest: RequestView {
  /// Canonical, after all rewrites.
  public private(set) var head: RequestHead

  public init(_ head: RequestHead = RequestHead()) { self.head = head }

  /// Replaces the wrapped request.
  public func hold(_ head: consuming RequestHead) { self.head = head }

  /// Releases the request. While it is also held here, any change to it would trigger a full copy.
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
