import Networking
import Traffic

/// One worker's DNS service for captured workloads: its servers, their TCP clients, and the tables that they answer from.
final class WorkerDNS {
  let forwarder = NameForwarder()
  private var servers: [ProxyListener: NameServer] = [:]
  private var connections: [ObjectIdentifier: NameConnection] = [:]
  private var tables = NameTables()

  var listeners: [ProxyListener] { Array(servers.keys) }

  func open(_ listener: ProxyListener, for workload: String, at address: SocketAddress, on worker: Worker) throws(SystemError) {
    servers[listener] = try NameServer(for: workload, at: address, worker)
  }

  func close(_ listener: ProxyListener) { servers.removeValue(forKey: listener)?.close() }

  func table(ofLocalWorkload local: Int, in state: ServingState) -> NameTable? {
    tables.table(ofLocalWorkload: local, in: state)
  }

  // MARK: DNS over TCP

  func admitsConnection(of workload: String) -> Bool {
    connections.values.count { $0.workload == workload } < ProxyLimits.nameConnectionsMax
  }

  func add(_ connection: NameConnection) { connections[ObjectIdentifier(connection)] = connection }

  func remove(_ connection: NameConnection) { connections[ObjectIdentifier(connection)] = nil }

  func closeConnections() {
    for connection in Array(connections.values) { connection.close() }
  }
}
