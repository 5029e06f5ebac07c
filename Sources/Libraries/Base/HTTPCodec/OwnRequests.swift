extension RequestHead {
  /// Builds the head of a request that the proxy originates. Returns nil if any part is invalid.
  ///
  /// - Parameters:
  ///   - target: path and query, or `*`.
  ///   - fields: the headers, with lower-case names and without framing headers such as `content-length`.
  ///   - bodyBytes: the body's length, or nil if it is not yet known.
  public init?(
    _ method: [UInt8], _ target: [UInt8], authority: [UInt8], _ fields: [(name: [UInt8], value: [UInt8])], bodyBytes: Int?
  ) {
    self.init()
    // A client's headers fit the client limits, but may exceed them once the proxy adds its own.
    var options = RequestParser.Options()
    options.limits.fields *= 4
    options.limits.headBytes *= 4
    options.normalization = .none
    var builder = RequestFields(options: options)
    builder.begin(&self)
    let pseudo = [(":method", method), (":scheme", Array("http".utf8)), (":authority", authority), (":path", target)]
    let length = bodyBytes.map { [("content-length", Array(String($0).utf8))] } ?? []
    do throws(MessageError) {
      for (name, value) in pseudo + length { try builder.add(name: Array(name.utf8).span, value: value.span, to: &self) }
      for field in fields { try builder.add(name: field.name.span, value: field.value.span, to: &self) }
      try builder.finish(&self, ends: bodyBytes == 0)
    } catch {
      return nil
    }
  }
}
