import Primitives
import SnapshotModel

/// All that one site tells another.
public struct SiteAdvertisement: Sendable, Equatable {
  public var trust: SiteTrust = .init()
  /// Of its live borders that listen.
  public var addresses: [BorderAddress] = []
  /// By `ExportedService.id`.
  public internal(set) var services: [String: ExportedService] = [:]

  public init() {}

  /// Takes the services that the other site would accept. Returns a sentence for each of the rest.
  ///
  /// - Parameter exports: in the order in which they get room.
  public mutating func export(_ exports: [ExportedService], within limits: NewsLimits) -> [String] {
    let before: [String: ExportedService] = services
    var room = limits.serviceBytes
    var problems: [String] = []
    services = [:]
    for service in exports {
      let bytes: [UInt8] = service.bytes
      if services.count == limits.services || bytes.count > room {
        problems.append(
          "\(service.id) is not exported: the limit is \(limits.services) services in \(limits.serviceBytes >> 10) KiB")
      } else if before[service.id] != service, (try? ExportedService(decoding: bytes)) == nil {
        problems.append(
          "\(service.id) is not exported: it needs a name without dots, at most \(SiteLimits.portsMax) ports, and at most "
            + "\(SiteLimits.workloadBytesMax >> 10) KiB of labels for each workload")
      } else {
        services[service.id] = service
        room -= bytes.count
      }
    }
    return problems
  }

  /// Of two borders that disagree, the one that is cut off from its site knows less.
  public func knowsLess(than other: SiteAdvertisement) -> Bool {
    (trust.version, healthyCount) < (other.trust.version, other.healthyCount)
  }

  private var healthyCount: Int { services.values.reduce(0) { $0 + $1.healthyCount } }
}

/// A site's trust bundle, with what it takes to judge a `NodeMark` of that site.
public struct SiteTrust: Sendable, Equatable {
  public var version: UInt64 = 0
  public var authorities: Set<SiteAuthority> = []

  public init() {}
}

public struct SiteAuthority: Sendable, Hashable {
  public enum Holder: Sendable, Hashable {
    case controlNode
    case `operator`
    /// Its CA signs nothing that another site accepts.
    case workerNode(NodeName, grant: [String])
  }

  /// DER.
  public let certificate: [UInt8]
  public let holder: Holder

  public init(_ certificate: [UInt8], of holder: Holder) {
    self.certificate = certificate
    self.holder = holder
  }

  public var bytes: [UInt8] {
    ByteWriter.bytes { writer in
      writer.lengthPrefixed(certificate)
      switch holder {
      case .controlNode: writer.uint8(0)
      case .operator: writer.uint8(1)
      case .workerNode(let name, let grant):
        writer.uint8(2)
        writer.string(name.string)
        writer.texts(grant)
      }
    }
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    certificate = Array(try reader.lengthPrefixed(max: SiteLimits.certificateBytesMax))
    switch try reader.uint8() {
    case 0: holder = .controlNode
    case 1: holder = .operator
    case 2: holder = .workerNode(try reader.dnsLabel(), grant: try reader.plainTexts(max: SiteLimits.grantEntriesMax))
    default: throw .malformed
    }
  }
}
