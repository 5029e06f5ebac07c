import Primitives

/// Remembers the ports of a service that has no Service object, for times when the service has no workloads either.
///
/// Only the table of service addresses outlives a workload. So the record is encoded as a name in that table, which earlier
/// versions preserve without understanding it: `_ports.9080:http:web,0:auto:.reviews.default.svc.cluster.local`.
public struct PortRecord: Hashable, Sendable {
  private static let prefix: String = "_ports."
  /// The record must fit the maximum length of a DNS name. Ports that do not fit count as undeclared.
  private static let bytesMax: Int = 253
  private static let anyPort = Service.Port(number: OtherPorts.number, name: "", protocol: .auto)

  public let host: String
  /// The service's ports, in which `OtherPorts.number` represents all undeclared ports.
  public private(set) var ports: [Service.Port]

  public init(of service: Service) {
    host = service.host
    ports = service.routedPorts
    while name.utf8.count > Self.bytesMax, ports.count > 1 { ports = ports.dropLast(2) + [Self.anyPort] }
  }

  /// Creates a record that allows any port, for services of which earlier releases stored only the name.
  public init(ofAnyPortAt host: String) {
    self.host = host
    ports = [Self.anyPort]
  }

  /// Fails for a name in the address table that does not encode a port record.
  public init?(name: String) {
    guard name.hasPrefix(Self.prefix) else { return nil }
    let labels = name.split(separator: ".", maxSplits: 2)
    guard labels.count == 3 else { return nil }
    host = String(labels[2])
    ports = labels[1].split(separator: ",").compactMap { port in
      let parts = port.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
      guard parts.count == 3, let number = UInt16(parts[0]) else { return nil }
      return Service.Port(number: number, name: parts[2], protocol: PortProtocol(rawValue: parts[1]) ?? .auto)
    }
  }

  public var name: String {
    let items = ports.map { "\($0.number):\($0.protocol.rawValue):\((try? DNSLabel($0.name))?.string ?? "")".lowercased() }
    return "\(Self.prefix)\(items.joined(separator: ",")).\(host)"
  }
}
