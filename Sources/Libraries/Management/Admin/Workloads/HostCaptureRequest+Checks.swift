import AdminProtocol
import Capture
import Glibc
import Membership
import MeshActors
import MeshObjects
import Networking

extension HostCaptureRequest {
  func settings(
    for registration: WorkloadRegistration, from requester: PeerCredentials?, nodePorts: NodePorts
  ) throws -> HostCaptureSettings {
    do throws(CaptureError) {
      guard let requester, let address = IPAddress(registration.address) else {
        throw CaptureError("a captured workload is registered over the admin socket")
      }
      let selector = try selector()
      try selector.authorize(for: requester)
      if registration.access.isGranted, let group = selector.controlGroup, group.owner != requester.user,
        !Self.isService(of: requester.user, ProcessTree.entries(of: group.processes))
      {
        throw CaptureError(
          "user \(requester.user) shares \(selector) with other users: start the workload as a service of its own")
      }
      let exclusions = try Exclusions(outbound: excludeOutbound ?? [], inbound: excludeInbound ?? [])
      let ports = exclusions.capturedPorts(of: registration.ports.map(\.port), listeningAt: address)
      let reserved = [nodePorts.mesh, nodePorts.link, nodePorts.metrics, nodePorts.health, HostRules.inboundPort]
      if let port = ports.first(where: reserved.contains) {
        throw CaptureError("port \(port) is the node's own: name the application's with --port")
      }
      try Self.authorize(ports, for: requester.user)
      var settings = HostCaptureSettings(
        selector: selector, inboundPorts: ports, exclusions: exclusions, failsClosed: failClosed ?? false,
        guardsOtherPorts: allPorts == true && LocalUsers.ownsNode(requester.user))
      if ownsSockets == true, settings.guardedGroup != nil, !address.isUnspecified { settings.address = address }
      return settings
    } catch { throw AdminFailure.invalid("\(error)") }
  }

  /// Whether all processes of a cgroup descend from the user's. A cron job shares its cgroup with all users' jobs.
  static func isService(of user: uid_t, _ processes: [pid_t: ProcessTree.Entry]) -> Bool {
    !processes.isEmpty && processes.values.allSatisfy { $0.user == user || processes[$0.parent] != nil }
  }

  /// Policies can close or redirect a captured port, so a user gets only ports that it could listen on, and not that of sshd.
  private static func authorize(_ ports: [UInt16], for user: uid_t) throws(CaptureError) {
    guard !LocalUsers.ownsNode(user) else { return }
    let owners = ListeningSockets.ofThisHost.owners
    func isForbidden(_ port: UInt16) -> Bool {
      guard let listeningUsers = owners[port] else { return port < GrantLimits.firstUnprivilegedPort }
      return listeningUsers != [user]
    }
    for port in ports where isForbidden(port) {
      throw CaptureError("user \(user) may not capture port \(port), which is privileged or another user's: run this as root")
    }
  }

  private func selector() throws(CaptureError) -> ProcessSelector {
    switch (controlGroup, user) {
    case (let path?, nil): return .controlGroup(try ControlGroup(path))
    case (nil, let user?): return .user(user)
    default: throw CaptureError("hostCapture names either a controlGroup or a user")
    }
  }
}
