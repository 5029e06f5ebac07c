import HTTPCodec

/// An end of a relay whose stream of capsules is datagrams on the wire. UDP has no end of its own, so the flow decides about it.
protocol DatagramEnd: TCPEnd {
  /// The relay reads the end of the stream after what has come so far.
  func endReading()
}

extension DatagramEnd {
  /// A flow has no half that stays open.
  func endWriting() -> Bool {
    endReading()
    return true
  }

  var undeliveredBytes: Int { 0 }
  var isBroken: Bool { false }
  var hasMore: Bool { false }
  var plainDescriptor: Int32? { nil }
  func peekHello() -> ClientHello.Outcome? { .notTLS }
  func refuse(_ refusal: TunnelRefusal) {}
  func flush() {}
}
