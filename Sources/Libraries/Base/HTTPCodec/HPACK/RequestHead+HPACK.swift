extension MessageError {
  public static let unfitForHPACK = MessageError(.headTooLarge, status: 431)
}

extension RequestHead {
  /// Whether every header fits the HPACK string limit. This can be false only on a listener with a raised limit.
  public var fitsHPACK: Bool { headers.bytes.count <= HPACKEncoder.stringBytesMax || everyFieldFits }

  private var everyFieldFits: Bool { fits(target) && headers.fields.allSatisfy { $0.isRemoved || fits($0.value) } }

  private func fits(_ value: Range<Int>) -> Bool {
    min(value.count, HuffmanCode.encodedCount(of: headers.bytes.span.extracting(value))) <= HPACKEncoder.stringBytesMax
  }
}
