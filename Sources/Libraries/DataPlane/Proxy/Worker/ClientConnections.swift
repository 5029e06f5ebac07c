import Networking

/// The open connections of one worker's clients, each counted at its port and against the node's limits.
struct ClientConnections {
  private var open: [ObjectIdentifier: any ClientConnection] = [:]
  /// Whether the worker is stopping, so that each connection ends after its current request.
  private(set) var isDraining: Bool = false

  var all: some Sequence<any ClientConnection> { open.values }
  var count: Int { open.count }
  var isEmpty: Bool { open.isEmpty }

  /// Returns whether the connection is beyond a limit.
  mutating func add(_ connection: any ClientConnection, within overload: OverloadManager) -> Bool {
    open[ObjectIdentifier(connection)] = connection
    connection.caller.port.began()
    // UDP flows have a separate limit: their source can be spoofed, and must not use up a client's connection quota.
    return !connection.isFlow && overload.began(from: connection.countedSource)
  }

  mutating func remove(_ connection: any ClientConnection, within overload: OverloadManager) {
    guard open.removeValue(forKey: ObjectIdentifier(connection)) != nil else { return }
    connection.caller.port.ended()
    if !connection.isFlow { overload.ended(from: connection.countedSource) }
  }

  mutating func beginDraining() { isDraining = true }

  // A connection that ends removes itself from the worker's table, so the following methods must not become mutating.

  /// Lets the connections go on under a new state.
  func adopt(_ state: ServingState) {
    for connection in open.values { connection.adopt(state) }
  }

  func drain(at port: ListeningPort) {
    for connection in open.values where connection.caller.port === port { connection.drain() }
  }

  func close(where isUnwanted: (DownstreamConnectionInfo) -> Bool) {
    for connection in Array(open.values) where isUnwanted(connection.caller) { connection.close() }
  }
}
