import Networking
import Primitives
import SnapshotModel
import Traffic

/// The HTTP/2 connections of one worker that take requests. Few of them: another is made only when the peer allows no more
/// streams on those there are.
struct HTTP2UpstreamPool {
  private var connections: [UpstreamKey: [HTTP2UpstreamConnection]] = [:]

  /// A connection that takes a request, or will when it is there.
  func connection(for key: UpstreamKey) -> HTTP2UpstreamConnection? {
    guard let candidates = connections[key] else { return nil }
    for connection in candidates where connection.hasRoom { return connection }
    return nil
  }

  mutating func add(_ connection: HTTP2UpstreamConnection) { connections[connection.key, default: []].append(connection) }

  mutating func remove(_ connection: HTTP2UpstreamConnection) {
    guard let index = connections[connection.key]?.firstIndex(where: { $0 === connection }) else { return }
    connections[connection.key]?.remove(at: index)
    if connections[connection.key]?.isEmpty == true { connections[connection.key] = nil }
  }

  var all: [HTTP2UpstreamConnection] { connections.values.flatMap { $0 } }

  mutating func removeAll() -> [HTTP2UpstreamConnection] {
    defer { connections = [:] }
    return all
  }
}
