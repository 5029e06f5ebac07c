import Primitives
import SnapshotModel

/// Everything that one site advertises to another.
public struct SiteAdvertisement: Sendable, Equatable {
  public var trust = SiteTrust()
  /// The addresses of the site's live borders that accept connections.
  public var addresses: [BorderAddress] = []
  /// By `ExportedService.id`.
  public internal(set) var services: [String: ExportedService] = [:]

  public init() {}

  /// Adds the services that fit the other site's limits, and returns a message for each one left out.
  ///
  /// - Parameter exports: in the order in which they get room.
  public mutating func export(_ exports: [ExportedService], within limits: AdvertisementLimits) -> [String] {
    let alreadyExported: [String: ExportedService] = services
    var room = limits.serviceBytes
    var problems: [String] = []
    services = [:]
    // A new or changed service is decoded once as a test, since the other site would end the link over one that it cannot read.
    for service in exports {
      let bytes: [UInt8] = service.bytes
      if services.count == limits.services || bytes.count > room {
        problems.append(
          "\(service.id) is not exported: the limit is \(limits.services) services in \(limits.serviceBytes >> 10) KiB")
      } else if alreadyExported[service.id] != service, (try? ExportedService(decoding: bytes)) == nil {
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

  /// Whether this advertisement is less complete than the other, as when a border is partitioned from its site.
  public func knowsLess(than other: SiteAdvertisement) -> Bool {
    (trust.version, healthyCount) < (other.trust.version, other.healthyCount)
  }

  private var healthyCount: Int { services.values.reduce(0) { $0 + $1.healthyCount } }
}

/// A site's trust bundle, with the data needed to verify a `NodeMark` of that site.
public struct SiteTrust: Sendable, Equatable {
  public var version: UInt64 = 0
  public var authorities: Set<SiteAuthority> = []

  public init() {}
}

public struct SiteAuthority: Sendable, Hashable {
  public enum Holder: Sendable, Hashable {
    case controlNode
    case `operator`
    /// A worker node's CA. Other sites accept no certificate that it signs.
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
    certificate = Array(try reader.lengthPrefixed(max: CertificateLimits.bytesMax))
    switch try reader.uint8() {
    case 0: holder = .controlNode
    case 1: holder = .operator
    case 2: holder = .workerNode(try reader.dnsLabel(), grant: try reader.plainTexts(max: SiteLimits.grantEntriesMax))
    default: throw .malformed
    }
  }
}
