import AdminProtocol

/// Forwards the container's engine state from its `ContainerFollower` to the node.
final class FollowerLink {
  private let socket: FollowerSocket
  private(set) var order: FollowerSocket.Order
  var report = FollowerSocket.Report() {
    didSet { if report != oldValue { socket.send(report) } }
  }

  /// Returns nil if this `attach --pid` was not started by a `ContainerFollower`.
  init?() throws {
    guard let path = currentEnvironment()[FollowerSocket.variable] else { return nil }
    guard let socket = FollowerSocket(connectingTo: path),
      let order = socket.receive(FollowerSocket.Order.self, within: .seconds(30))
    else { throw CommandFailure("the follower at \(path) does not answer") }
    self.socket = socket
    self.order = order
  }

  var descriptor: Int32? { socket.hasEnded ? nil : socket.descriptor }

  func readOrder() { order = socket.receive(FollowerSocket.Order.self) ?? order }

  func update(_ connection: RegistrationConnection) {
    readOrder()
    connection.request.notReady = order.notReady
    connection.request.container?.formerAddresses = order.formerAddresses
    connection.request.container?.unpublishedPorts = order.unpublishedPorts
    if !order.isStopping, report.isWithdrawn { resume(connection) }
    if connection.descriptor == nil { report.isRegistered = false }
  }

  func withdraw(_ connection: RegistrationConnection) {
    let request = connection.request
    if connection.descriptor != nil { _ = try? connection.client.withdraw(request.workloadName, in: request.namespace) }
    connection.request.isWithdrawn = true
    report.isWithdrawn = true
  }

  /// Called when the container has ignored its stop signal.
  private func resume(_ connection: RegistrationConnection) {
    connection.close()
    connection.request.isWithdrawn = nil
    report.isWithdrawn = false
  }
}
