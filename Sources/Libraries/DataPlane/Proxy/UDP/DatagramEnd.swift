import HTTPCodec

/// A relay end that converts between a capsule stream and UDP datagrams. UDP has no close, so `UDPFlow` decides when it ends.
protocol DatagramEnd: TCPEnd {
  /// Makes the relay read EOF after the datagrams received so far.
  func endReading()
}

extension DatagramEnd {
  /// A UDP flow cannot be half-closed.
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
