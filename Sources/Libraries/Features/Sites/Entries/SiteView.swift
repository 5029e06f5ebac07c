import Primitives
import SnapshotModel

/// One node's view of a remote site, built from the registry entries of the local site's border nodes.
public struct SiteView: Sendable, Equatable {
  public enum State: String, Sendable { case invited, expired, joining, connected, silent, refused }

  /// What one border has published about one site.
  public struct Report: Sendable {
    public let border: NodeName
    public let isLive: Bool
    var status = LinkStatus()
    var services: [String: ExportedService] = [:]

    /// - Parameter entries: in the order of their keys.
    public init(of border: NodeName, isLive: Bool, entries: [BorderEntry]) {
      self.border = border
      self.isLive = isLive
      for entry in entries {
        switch entry {
        case .link(let status): self.status = status
        case .service(let part) where services[part.id] == nil: services[part.id] = part
        // The parts of a changed service arrive one by one.
        case .service(let part) where services[part.id]?.ports == part.ports: services[part.id]?.workloads += part.workloads
        case .service, .border: break
        }
      }
    }
  }

  public let record: SiteRecord
  /// The live borders that reach the site. Borders that are about to stop come last.
  public let ways: [NodeName]
  public private(set) var status: LinkStatus
  /// The live borders that do not reach the site although others do, each with its reason.
  public let idleBorders: [NodeName: String]
  /// In the order of their ids.
  public let services: [ExportedService]
  /// The remote site's nodes that run exported workloads and are reachable from that site's borders.
  public let reachableNodes: Set<NodeName>

  /// Sites whose round-trip times differ by less than this usually count as equally near.
  private static let distanceMilliseconds: Int = 10

  /// - Parameters:
  ///   - reports: in the order in which this node prefers the borders.
  ///   - old: the previous view. Its services are kept while no border is connected, since a restarting border has no entries.
  public init(_ record: SiteRecord, _ reports: [Report], after old: SiteView?, atMilliseconds now: UInt64) {
    let connected: [Report] = reports.filter { $0.isLive && $0.status.isConnected }
    self.record = record
    let lasting: [Report] = connected.filter { $0.status.paths != 0 }
    let aboutToStop: [Report] = connected.filter { $0.status.paths == 0 }
    ways = (lasting + aboutToStop).map(\.border)
    let disconnected: [Report] = reports.filter { $0.isLive && !$0.status.isConnected }
    idleBorders =
      connected.isEmpty ? [:] : Dictionary(uniqueKeysWithValues: disconnected.map { ($0.border, $0.status.problem) })
    let lastHeard: Report? = disconnected.max { $0.status.heardAt < $1.status.heardAt } ?? reports.first
    // The status is that of the nearest connected border, or else of the border that heard from the site last.
    status = (connected.min { $0.status.roundTrip < $1.status.roundTrip } ?? lastHeard)?.status ?? LinkStatus()
    status.isConnected = !connected.isEmpty
    status.paths = connected.reduce(0) { $0 &+ $1.status.paths }
    // Where borders disagree about a service, the one that sees more healthy workloads wins.
    var found: [String: ExportedService] = [:]
    for report in connected { found.merge(report.services) { $1.healthyCount > $0.healthyCount ? $1 : $0 } }
    if connected.isEmpty {
      if disconnected.isEmpty { status.problem = "no border of this site runs" }
      if status.heardAt == 0 { status.heardAt = old?.status.isConnected == true ? now : old?.status.heardAt ?? 0 }
      // The previous view's services win over those that a disconnected border still publishes.
      found = (lastHeard?.services ?? [:]).merging((old?.services ?? []).map { ($0.id, $0) }) { $1 }
    }
    services = found.sorted { $0.key < $1.key }.map(\.value)
    reachableNodes = Set(services.lazy.flatMap(\.workloads).filter { $0.health != .unreachable }.map(\.node))
  }

  public func state(atMilliseconds now: UInt64) -> State {
    if record.isInvited { return now < record.expiresAt ? .invited : .expired }
    if status.isConnected { return .connected }
    if status.isRefused { return .refused }
    return record.hasJoined ? .silent : .joining
  }

  /// Nil if nothing was ever received from the site.
  public func newsAge(atMilliseconds now: UInt64) -> Duration? {
    if status.isConnected { return .zero }
    return status.heardAt == 0 ? nil : .milliseconds(now - min(now, status.heardAt))
  }

  public var imports: [ImportedService] {
    guard let domain = record.trustDomain else { return [] }
    let site = RemoteSite(
      name: record.name, trustDomain: domain, relation: record.relation, distance: status.roundTrip / Self.distanceMilliseconds,
      isReachable: status.isConnected)
    return services.map { ImportedService($0, from: site) }
  }

  /// A disconnected guest site is not reported as a problem.
  public func problems(atMilliseconds now: UInt64) -> [String] {
    let name = record.name
    let reason: String = status.problem.isEmpty ? "" : ": \(status.problem)"
    switch state(atMilliseconds: now) {
    case .invited, .expired: return []
    case .connected:
      let idle: [String] = idleBorders.sorted { $0.key < $1.key }.map { "the border \($0) does not reach site \(name): \($1)" }
      let ofLink: [String] = reason.isEmpty ? [] : ["site \(name)\(reason)"]
      return record.relation == .guest ? ofLink : ofLink + idle
    case .joining: return ["this site has not joined \(name) yet\(reason)"]
    case .refused: return ["site \(name) refuses this site\(reason); to give it up: mesh-node site remove \(name)"]
    case .silent:
      let age: String = newsAge(atMilliseconds: now).map { ", and its last update is \(Self.words($0)) old" } ?? ""
      return record.relation == .guest ? [] : ["site \(name) is silent\(age)\(reason)"]
    }
  }

  private static func words(_ age: Duration) -> String {
    let seconds: Int64 = age.components.seconds
    return switch seconds {
    case ..<120: "\(seconds) s"
    case ..<7200: "\(seconds / 60) min"
    default: "\(seconds / 3600) h"
    }
  }
}
