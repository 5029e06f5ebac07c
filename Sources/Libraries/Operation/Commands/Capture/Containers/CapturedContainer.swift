import AdminProtocol
import Capture
import Glibc
import Networking
import Primitives
import SnapshotModel

/// The container captured by `attach --pid`. This keeps its registration and nftables rules up to date.
final class CapturedContainer {
  /// The longest that a stopped container's registration waits for a successor, in case `ContainerFollower` hangs.
  private static let lingerTimeout: Duration = .seconds(60)

  let network: ApplicationNetwork
  /// The initial registration request.
  let request: WorkloadRequest
  private let container: Container
  private let follower: FollowerLink?
  /// The registration last sent to the node.
  private var lastSent: WorkloadRequest?
  /// Nil until the first registration, which a probe should not delay.
  private var nextProbe: ContinuousClock.Instant?
  private var isBlocked: Bool = false

  /// Moves the calling thread into the network of the process.
  init(of process: pid_t, _ given: WorkloadRequest, _ exclusions: Exclusions, for node: AdminClient) throws {
    let isRootless = NetworkNamespace(ofProcess: process)?.isRootless == true
    guard given.ports.isEmpty || !isRootless else {
      throw CommandFailure("the container of process \(process) \(Container.rootless)")
    }
    follower = try FollowerLink()
    container = try Container(joining: process)
    let address = try given.address.map(Command.applicationAddress) ?? container.address
    // How the ports that the workload has not declared are captured; nil if they are not.
    var otherPorts =
      if let follower { follower.order.guardedPorts } else { OtherPorts?(given.ports.isEmpty ? .guarded : .named) }
    // A rootless container's published ports are reached through loopback.
    if isRootless { otherPorts = nil }
    if otherPorts != nil, address.isLoopback { otherPorts = .guarded }
    var request = given
    request.address = "\(address)"
    request.container = container.request(isOfProject: follower?.order.isOfProject == true)
    request.container?.otherPorts = otherPorts
    request.container?.unpublishedPorts = follower?.order.unpublishedPorts
    self.request = request
    let ports = otherPorts == nil ? exclusions.capturedPorts(of: request.ports, listeningAt: address) : nil
    network = try ApplicationNetwork(ofContainerAt: address, NamespaceRules(ofContainerWith: ports, exclusions), for: node)
  }

  var hasEnded: Bool { container.hasEnded }

  /// One of them becomes readable when `update` has something to do.
  var descriptors: [Int32] { [container.exitDescriptor, follower?.descriptor].compactMap(\.self) }

  func update(_ connection: RegistrationConnection) throws {
    let addresses = container.addressesWithSubnets
    if !addresses.isEmpty { connection.request.container?.use(addresses) }
    if let follower {
      follower.update(connection)
      try network.leadDatagrams(to: follower.order.datagramTargets(within: addresses.compactMap { AddressBlock($0) }))
    }
    // Update the node before withdrawing, so that callers wait instead of failing.
    tellNode(connection)
    if let follower, follower.order.isStopping, !follower.report.isWithdrawn { follower.withdraw(connection) }
    if let due = nextProbe, .now >= due { probe() }
  }

  func registered() {
    follower?.report.isRegistered = true
    nextProbe = nextProbe ?? .now
  }

  /// Called after the container stops. Its registration keeps callers waiting while `ContainerFollower` expects a successor.
  func end(_ connection: RegistrationConnection) {
    network.stopListening()
    // Keep the rules and routes until the node drops the workload, so that its connects are refused instead of hanging.
    defer {
      connection.close()
      pause(.milliseconds(500))
    }
    guard let follower, follower.order.awaitsSuccessor == true else { return }
    follower.report.hasEnded = true
    let deadline = ContinuousClock.now + Self.lingerTimeout
    // Clear the addresses, since the engine reuses them for other containers.
    connection.request.container?.addresses = []
    while let node = connection.descriptor, let link = follower.descriptor, follower.order.awaitsSuccessor == true,
      .now < deadline
    {
      connection.request.container?.formerAddresses = follower.order.formerAddresses ?? []
      tellNode(connection)
      if !follower.report.isWithdrawn { follower.withdraw(connection) }
      Signals.wait(on: [node, link], timeout: .seconds(1))
      let isToldToStop: Bool = Signals.pending().contains { [SIGTERM, SIGINT, SIGHUP].contains($0) }
      guard !isToldToStop, (try? connection.events()) != nil else {
        return
      }
      follower.readOrder()
    }
  }

  private func tellNode(_ connection: RegistrationConnection) {
    let request = connection.request
    // If the connection is closed, the next registration sends the updated request.
    guard connection.descriptor != nil else {
      lastSent = request
      return
    }
    guard lastSent?.notReady != request.notReady || lastSent?.container != request.container else { return }
    if (try? connection.client.call(AdminAPI.updateWorkload, request, timeout: .seconds(5))) != nil { lastSent = request }
  }

  private func probe() {
    nextProbe = .now + CaptureLimits.probeInterval
    let blocked = RedirectProbe.ofContainer.blockedAddresses()
    if !blocked.isEmpty, !isBlocked { Terminal.errorLine(RedirectProbe.finding(about: blocked, in: request.workloadName)) }
    isBlocked = !blocked.isEmpty
    follower?.report.isBlocked = isBlocked
  }
}
