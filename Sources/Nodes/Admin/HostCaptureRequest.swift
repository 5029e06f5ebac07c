import Capture
import Membership
import MeshActors
import Transport

/// Asks the node to capture a workload's traffic in the host's network.
public struct HostCaptureRequest: Codable, Sendable, Hashable {
  /// The workload's processes: those of a control group, or those of a user.
  public var controlGroup: String?
  public var user: UInt32?
  /// Ports and CIDR blocks.
  public var excludeOutbound: [String]?
  public var excludeInbound: [String]?
  public var failClosed: Bool?

  public init(_ selector: ProcessSelector) {
    switch selector {
    case .controlGroup(let group): controlGroup = "\(group)"
    case .user(let id): user = id
    }
  }

  func settings(
    for registration: WorkloadRegistration, from requester: PeerCredentials?, nodePorts: MeshPorts
  ) throws -> HostCaptureSettings {
    do throws(CaptureError) {
      guard let requester, let address = IPAddress(registration.address) else {
        throw CaptureError("a captured workload is registered over the admin socket")
      }
      let selector = try selector()
      try selector.authorize(for: requester)
      let exclusions = try Exclusions(outbound: excludeOutbound ?? [], inbound: excludeInbound ?? [])
      let ports = exclusions.capturedPorts(
        of: ([registration.port] + registration.otherPorts).map(\.port), listeningAt: address)
      let reserved = [nodePorts.mesh, nodePorts.link, nodePorts.metrics, nodePorts.health, HostRules.inboundPort]
      if let port = ports.first(where: reserved.contains) {
        throw CaptureError("port \(port) is the node's own: name the application's with --port")
      }
      return HostCaptureSettings(
        selector: selector, inboundPorts: ports, exclusions: exclusions, failsClosed: failClosed ?? false)
    } catch { throw AdminFailure(code: .invalid, message: "\(error)") }
  }

  private func selector() throws(CaptureError) -> ProcessSelector {
    switch (controlGroup, user) {
    case (let path?, nil): return .controlGroup(try ControlGroup(path))
    case (nil, let user?): return .user(user)
    default: throw CaptureError("hostCapture names either a controlGroup or a user")
    }
  }
}
