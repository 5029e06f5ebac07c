import Admin

/// Passes what a container's follower knows from the engine on to the node.
final class FollowerLink {
  var discovery: PortDiscovery?
  private let socket: FollowerSocket
  private(set) var order: FollowerSocket.Order
  /// What the node knows.
  private var told: WorkloadRequest?
  private var report: FollowerSocket.Report = .init() {
    didSet { if report != oldValue { socket.send(report) } }
  }

  /// Nil for an `attach --pid` that no follower has started.
  init?() throws {
    guard let path = currentEnvironment()[FollowerSocket.variable] else { return nil }
    guard let socket = FollowerSocket(connectingTo: path),
      let order = socket.receive(FollowerSocket.Order.self, within: .seconds(30))
    else { throw CommandFailure("the follower at \(path) does not answer") }
    self.socket = socket
    self.order = order
  }

  var descriptor: Int32? { socket.hasEnded ? nil : socket.descriptor }

  func update(_ connection: RegistrationConnection) throws {
    order = socket.receive(FollowerSocket.Order.self) ?? order
    connection.request.notReady = order.notReady
    if order.isStopping != report.isWithdrawn { order.isStopping ? withdraw(connection) : resume(connection) }
    if report.isRegistered { try discovery?.update(connection) }
    // A closed connection will register with it.
    let request = connection.request
    guard connection.descriptor != nil else {
      told = request
      report.isRegistered = false
      return
    }
    guard told?.notReady != request.notReady || told?.ports != request.ports else { return }
    if (try? connection.client.call(AdminAPI.updateWorkload, request, timeout: .seconds(5))) != nil { told = request }
  }

  func registered() { report.isRegistered = true }

  private func withdraw(_ connection: RegistrationConnection) {
    let request = connection.request
    if connection.descriptor != nil { _ = try? connection.client.withdraw(request.workloadName, in: request.namespace) }
    connection.request.isWithdrawn = true
    report.isWithdrawn = true
  }

  /// The container has ignored its stop signal.
  private func resume(_ connection: RegistrationConnection) {
    connection.close()
    connection.request.isWithdrawn = nil
    report.isWithdrawn = false
  }
}
