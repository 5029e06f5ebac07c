import Admin
import Capture
import Glibc
import MeshObjects
import Networking
import SnapshotModel

/// Captures the ports that a container of a project opens without having declared them. No policy would apply there otherwise.
final class PortDiscovery {
  /// Most ports open right after the start. Each look reads the kernel's whole table of connections.
  private static let intervals: ClosedRange<Duration> = .milliseconds(500)...Duration.seconds(30)

  private let process: pid_t
  private let network: ApplicationNetwork
  private let exclusions: Exclusions
  private let began: ContinuousClock.Instant = .now
  private var nextLook: ContinuousClock.Instant = .now

  init(of process: pid_t, _ network: ApplicationNetwork, _ exclusions: Exclusions) {
    self.process = process
    self.network = network
    self.exclusions = exclusions
  }

  /// Without those that the kernel seems to have chosen.
  static func openPorts(of process: pid_t) -> Set<UInt16> {
    let open = ProcessSockets.tables("tcp", of: "\(process)").filter {
      $0.state == .listening && $0.local.ip?.unmapped.isLoopback == false
    }
    let grpcPort: UInt16 = 50_051
    return Set(open.compactMap(\.local.port).filter { !EphemeralPorts.ofContainers.contains($0) || $0 == grpcPort })
  }

  func update(_ connection: RegistrationConnection) throws {
    guard .now >= nextLook, connection.request.isWithdrawn != true else { return }
    nextLook = .now + min(max((.now - began) / 10, Self.intervals.lowerBound), Self.intervals.upperBound)
    var request = connection.request
    let found = Self.openPorts(of: process).subtracting(request.ports).sorted().prefix(
      max(0, WorkloadRequest.portsMax - request.ports.count))
    guard !found.isEmpty else { return }
    for port in found {
      let name = ComposeProject.name(ofPort: port, of: request.service)
      if request.port == 0 {
        request.port = port
        request.portName = name
        request.protocol = PortProtocol(portName: name, number: port).rawValue
      } else {
        request.otherPorts = (request.otherPorts ?? [:]).merging([name: port]) { $1 }
      }
    }
    Terminal.errorLine("\(request.workloadName) also listens on \(found.map { "\($0)" }.joined(separator: ", "))")
    try network.capture(exclusions.capturedPorts(of: request.ports, listeningAt: .any), exclusions)
    connection.request = request
  }
}
