/// One side of a relayed connection. The bytes are TLS, which has its own end, so neither side stays half open.
protocol RelayEnd: AnyObject {
  /// Set while bytes pass.
  var peer: (any RelayEnd)? { get }
  /// On the side towards the server: told once whether it has taken the connection.
  var answer: ((_ isOpen: Bool) -> Void)? { get set }
  var isGone: Bool { get }

  func start(with peer: any RelayEnd)
  /// On the client's side, instead of `start`.
  func refuse(_ refusal: StreamRefusal)
  /// Takes all bytes; false when the peer has to wait for `resume` before it sends more.
  func send(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool
  func resume()
  /// Ends after what was sent.
  func finish()
  func abort()
}

/// The status of a CONNECT request that is not carried.
enum StreamRefusal: Int {
  case notExported = 403
  case tooManyStreams = 429
  case noWay = 503
}

/// Tries one way after another for a client, which sends nothing until one is open.
enum Relay {
  /// Nil where the way is gone by the time that it is tried.
  typealias Way = () -> (any RelayEnd)?

  static func connect(_ client: any RelayEnd, by ways: ArraySlice<Way>) {
    guard !client.isGone else { return client.abort() }
    guard let way = ways.first else { return client.refuse(.noWay) }
    guard let server = way() else { return connect(client, by: ways.dropFirst()) }
    server.answer = { isOpen in
      guard isOpen, !client.isGone else {
        server.abort()
        return connect(client, by: ways.dropFirst())
      }
      server.start(with: client)
      client.start(with: server)
    }
  }
}
