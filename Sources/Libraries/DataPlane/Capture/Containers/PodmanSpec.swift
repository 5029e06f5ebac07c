import Glibc

/// The output of `podman generate spec`. Unlike podman's API, that command answers for a container which is being started.
public struct PodmanSpec: Decodable {
  private enum CodingKeys: String, CodingKey { case name, hostname, labels, env, netns, portmappings, expose }

  private struct Network: Decodable { let nsmode: String? }

  private struct Mapping: Decodable {
    private enum CodingKeys: String, CodingKey {
      case address = "host_ip", inner = "container_port", outer = "host_port", range, protocols = "protocol"
    }

    let address: String?
    let inner: UInt16
    let outer: UInt16?
    let range: UInt16?
    let protocols: String?
  }

  private let name: String
  private let hostname: String?
  private let labels: [String: String]?
  private let env: [String: String]?
  private let netns: Network?
  private let portmappings: [Mapping]?
  /// The comma-separated protocols of each exposed port.
  private let expose: [String: String]?

  private static func hasTCP(_ protocols: String?) -> Bool {
    (protocols ?? "").isEmpty || protocols?.split(separator: ",").contains("tcp") == true
  }

  /// The container that this spec describes. It counts as starting until podman can say whether it has a health check.
  public func container(starting process: pid_t) -> EngineContainer {
    var bindings: [EngineContainer.Binding] = []
    for mapping in portmappings ?? [] where Self.hasTCP(mapping.protocols) {
      for offset in 0..<max(1, mapping.range ?? 1) {
        guard let inner = UInt16(exactly: Int(mapping.inner) + Int(offset)), inner > 0 else { break }
        let outer = mapping.outer.flatMap { $0 == 0 ? nil : UInt16(exactly: Int($0) + Int(offset)) }
        bindings.append(EngineContainer.Binding(address: mapping.address ?? "", outer: outer, inner: inner))
      }
    }
    let own = PodmanPod.adding(to: labels ?? [:], of: name, hostname: hostname ?? env?["HOSTNAME"])
    let mode = netns?.nsmode ?? ""
    return EngineContainer(
      name: name, labels: NomadTask.adding(to: own) { env?[$0] }, process: process, condition: .starting,
      networkMode: ["container", "pod"].contains(mode) ? "container:" : mode, bindings: bindings,
      exposed: (expose ?? [:]).filter { Self.hasTCP($0.value) }.keys.compactMap { UInt16($0) }.filter { $0 > 0 })
  }
}
