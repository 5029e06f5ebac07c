import Cluster
import Consensus
import MeshActors
import MeshObjects
import Networking
import NodeSetup
import Primitives
import SiteControl

/// A backup and the secret that decrypts it. Both are read before anything is written, possibly as a different user.
public struct RestoreSource: Sendable {
  public let backup: Backup
  private let cluster: DNSLabel
  private let formerSecret: JoinSecret?

  /// - Parameter secretPath: the join secret file of the cluster that was backed up; nil if the new cluster has the same secret.
  public init(path: String, formerSecret secretPath: String?) throws(StartFailure) {
    do {
      backup = try Backup(bytes: try readFile(path, bytesMax: ClusterLimits.backupBytesMax))
      cluster = try DNSLabel(backup.cluster)
    } catch { throw StartFailure("\(path): \(error)") }
    do { formerSecret = try secretPath.map { path throws(FileError) in try JoinSecret(path: path) } } catch {
      throw StartFailure("\(error)")
    }
  }

  /// A name for the restored cluster: shop-2 after shop, shop-3 after that.
  public var nextName: String {
    let parts = backup.cluster.split(separator: "-", omittingEmptySubsequences: false)
    let number = parts.count > 1 ? parts.last.flatMap { UInt16($0) } : nil
    let stem = number == nil ? backup.cluster : parts.dropLast().joined(separator: "-")
    let ending = "-\(Int(number ?? 1) + 1)"
    return stem.prefix(DNSLabel.bytesMax - ending.count) + ending
  }

  public var domains: RestoredDomains {
    let standard = JoinTokenText.Common().domain
    let endings = serviceDomains
    let domain = endings.contains(standard) ? nil : endings.min()
    return RestoredDomains(trustDomain: trustDomain == standard ? nil : trustDomain, domain: domain)
  }

  /// The trust domain, read from the organisation field of a node's CA.
  private var trustDomain: String? {
    for authority in backup.state.signingAuthorities {
      guard authority.subject == authority.issuer,
        let name = authority.subject.split(separator: ",").first(where: { $0.hasPrefix("O=") })?.dropFirst(2),
        (try? SPIFFEID.checkTrustDomain(name.utf8)) != nil
      else { continue }
      return String(name)
    }
    return nil
  }

  /// The domain suffixes of the Service host names that have allocated addresses.
  private var serviceDomains: [String] {
    let keys = backup.state.sortedObjects.map(\.key).filter { $0.kind == ObjectKind.service.rawValue }
    let services = Set(keys.map { "\($0.name).\($0.namespace).svc" })
    return backup.state.addresses.compactMap { host, _ in
      let labels = host.split(separator: ".").map(String.init)
      let isDomain = labels.count > 3 && labels.allSatisfy { (try? DNSLabel($0)) != nil }
      return isDomain && services.contains(labels.prefix(3).joined(separator: "."))
        ? labels.dropFirst(3).joined(separator: ".") : nil
    }
  }

  /// The Secrets that a cluster with this join secret could not open.
  public func unopenedSecrets(for file: ClusterFile) -> [String] {
    state(for: file, on: file.nodes[0].name, secret: (try? JoinSecret(path: file.joinSecretPath)) ?? .random()).unopened
  }

  /// The initial state of the new cluster, with the Secrets re-encrypted for it.
  func state(for file: ClusterFile, on node: NodeName, secret: JoinSecret) -> (state: ControlState, unopened: [String]) {
    let opening = SecretSeal(joinSecret: (formerSecret ?? secret).bytes, cluster: cluster, mark: backup.state.identity?.secret)
    let sealing = SecretSeal(joinSecret: secret.bytes, cluster: file.cluster)
    var unopened: Set<String> = []
    var state = backup.state.restored(on: node, file: file.settings) { key, bytes in
      guard key.kind == ObjectKind.secret.rawValue else { return bytes }
      guard let object = try? MeshObject.decode(canonical: bytes, opening: opening.open),
        case .secret(let values) = object.spec, !values.isSealed
      else {
        unopened.insert("\(key.namespace)/\(key.name)")
        return bytes
      }
      return object.stored(sealing: sealing.seal)
    }
    if SitesFeature.hasSites(state) { state.keepSiteName(of: cluster) }
    return (state, unopened.sorted())
  }
}
