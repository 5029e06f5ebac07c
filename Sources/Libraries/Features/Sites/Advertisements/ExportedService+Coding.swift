import Primitives
import SnapshotModel

extension ExportedService {
  package var bytes: [UInt8] {
    ByteWriter.bytes { writer in
      writer.string(namespace)
      writer.string(name)
      writer.count(ports.count)
      for port in ports {
        writer.uint16(port.number)
        writer.string(port.name)
        writer.string(port.protocol.rawValue)
      }
      writer.count(workloads.count)
      for workload in workloads { writer.lengthPrefixed(workload.bytes) }
    }
  }

  package init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    let namespace = try reader.dnsLabel()
    let name = try reader.dnsLabel()
    let ports: [Service.Port] = try reader.list(max: SiteLimits.portsMax) { reader throws(ByteError) in
      Service.Port(
        number: try reader.uint16(), name: try reader.plainText(max: DNSLabel.bytesMax),
        protocol: PortProtocol(rawValue: try reader.plainText()) ?? .tcp)
    }
    let arePortsUniqueAndNonzero: Bool = Set(ports.map(\.number)).subtracting([0]).count == ports.count
    guard arePortsUniqueAndNonzero else { throw .malformed }
    let workloads: [Workload] = try reader.list(max: bytes.count) { reader throws(ByteError) in
      try Workload(decoding: try reader.lengthPrefixed(max: SiteLimits.workloadBytesMax), portCount: ports.count)
    }
    self.init(namespace: namespace.string, name: name.string, ports: ports, workloads: workloads)
  }

  /// Splits the service into copies, each with as many of its workloads as fit into one registry entry.
  var parts: [ExportedService] {
    let empty = ExportedService(namespace: namespace, name: name, ports: ports, workloads: [])
    let capacity: Int = SiteLimits.entryBytesMax - empty.bytes.count
    var parts: [ExportedService] = [empty]
    var room = capacity
    for workload in workloads {
      let size: Int = FrameBuffer.frame(workload.bytes).count
      if size > room {
        parts.append(empty)
        room = capacity
      }
      parts[parts.count - 1].workloads.append(workload)
      room -= size
    }
    return parts
  }
}

extension ExportedService.Workload {
  fileprivate var bytes: [UInt8] {
    ByteWriter.bytes { writer in
      for text in [name, node.string, serviceAccount, locality, health.rawValue] { writer.string(text) }
      writer.varint(UInt64(weight))
      for port in ports { writer.uint16(port) }
      writer.count(labels.count)
      for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
        writer.string(key)
        writer.string(value)
      }
    }
  }

  fileprivate init(decoding bytes: ArraySlice<UInt8>, portCount: Int) throws(ByteError) {
    var reader = ByteReader(bytes)
    self.init(
      name: try reader.dnsLabel().string, node: try reader.dnsLabel(), serviceAccount: try reader.dnsLabel().string,
      labels: [:],
      locality: try reader.plainText(), weight: 1, health: EndpointHealth(rawValue: try reader.plainText()) ?? .unhealthy,
      ports: [])
    weight = UInt32(min(try reader.varint(), SiteLimits.weightMax))
    for _ in 0..<portCount { ports.append(try reader.uint16()) }
    for _ in 0..<(try reader.count(max: SiteLimits.labelsMax)) {
      let key: String = try reader.plainText()
      labels[key] = try reader.plainText()
    }
  }
}
