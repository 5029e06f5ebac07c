import HTTPCodec

/// The built-in filters of one request. The request's body passes them in order, and the response in reverse order.
final class BuiltinFilterChain {
  /// Nil where no filter applies.
  @inline(__always) static func select(for head: inout RequestHead, on route: SelectedRoute) -> BuiltinFilterChain? {
    var chain: BuiltinFilterChain?
    // Select the filters, nearest to the client first. This runs for every request, so each does its cheap checks first.
    add(GRPCWebFilter.select(for: &head, on: route), to: &chain)
    return chain
  }

  @inline(__always) private static func add(_ filter: (some BuiltinFilter)?, to chain: inout BuiltinFilterChain?) {
    guard let filter else { return }
    if chain == nil { chain = BuiltinFilterChain() }
    chain?.filters.append(filter)
  }

  /// Inserts a filter at the client's end of the chain, for filters that are selected by the response.
  static func add(nextToClient filter: some BuiltinFilter, to chain: inout BuiltinFilterChain?) {
    if chain == nil { chain = BuiltinFilterChain() }
    chain?.filters.insert(filter, at: 0)
  }

  private var filters: [any BuiltinFilter] = []
  /// Set once a filter has found the request's body malformed. Nothing more of it passes.
  private(set) var failure: MessageError?
  private var hasResponseBody = true

  func decode(_ bytes: some Sequence<UInt8>, isLast: Bool = false) -> [UInt8] {
    guard failure == nil else { return [] }
    var body = Array(bytes)
    do throws(MessageError) {
      for filter in filters { try filter.decode(&body, isLast: isLast) }
      return body
    } catch {
      failure = error
      return []
    }
  }

  func encode(_ head: inout ResponseHead, answering method: HTTPMethod) {
    for filter in filters.reversed() { filter.encode(&head) }
    hasResponseBody = head.framing != .none && method != .head
  }

  func encode(_ bytes: UnsafeBufferPointer<UInt8>) -> [UInt8] {
    var body = Array(bytes)
    for filter in filters.reversed() { filter.encode(&body) }
    return body
  }

  /// The last bytes of the response's body.
  func endResponse(trailers: inout HeaderBlock?) -> [UInt8] {
    // Bytes after a head that announces no body would be read as the next response.
    guard hasResponseBody else { return [] }
    var body: [UInt8] = []
    for filter in filters.reversed() {
      if !body.isEmpty { filter.encode(&body) }
      body += filter.endResponse(trailers: &trailers)
    }
    return body
  }
}
