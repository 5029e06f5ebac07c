/// One side of a relayed connection. It carries TLS, which signals its own closure, so half-close is not needed.
protocol RelayEnd: AnyObject {
  /// The opposite end, set while the relay is running.
  var peer: (any RelayEnd)? { get }
  /// On the server-facing end: called once with whether the server accepted the connection.
  var answer: ((_ isOpen: Bool) -> Void)? { get set }
  var isGone: Bool { get }

  func start(with peer: any RelayEnd)
  /// Rejects the connection. Called on the client-facing end instead of `start`.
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

/// Tries each path in turn for a client, which sends nothing until one is open.
enum Relay {
  /// Opens one path; returns nil if the path is gone by the time it is tried.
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
