extension MessageError {
  public static let unfitForHPACK: MessageError = .init(.headTooLarge, status: 431)
}

extension RequestHead {
  /// Whether HTTP/2 can carry every field. Only a listener with a raised limit takes a head for which it cannot.
  public var fitsHPACK: Bool { headers.bytes.count <= HPACKEncoder.stringBytesMax || everyFieldFits }

  private var everyFieldFits: Bool { fits(target) && headers.fields.allSatisfy { $0.isRemoved || fits($0.value) } }

  private func fits(_ value: Range<Int>) -> Bool {
    min(value.count, HuffmanCode.encodedCount(of: headers.bytes.span.extracting(value))) <= HPACKEncoder.stringBytesMax
  }
}
