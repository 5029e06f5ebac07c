import Glibc
import Networking
import Primitives

/// Selects the host processes whose traffic belongs to a workload.
public enum ProcessSelector: Hashable, Sendable, Codable, CustomStringConvertible {
  case controlGroup(ControlGroup)
  case user(uid_t)

  public var description: String {
    switch self {
    case .controlGroup(let group): "control group \(group)"
    case .user(let user): "user \(user)"
    }
  }

  public var controlGroup: ControlGroup? { if case .controlGroup(let group) = self { group } else { nil } }

  var match: String {
    switch self {
    case .controlGroup(let group): group.match
    case .user(let user): "meta skuid \(user)"
    }
  }

  /// Rejects a selector that includes the node's own process, or processes that the requester does not own.
  public func authorize(for requester: PeerCredentials) throws(CaptureError) {
    let isRequesters: Bool
    switch self {
    case .user(let user):
      guard user != 0, user != geteuid() else {
        throw CaptureError("\(self) also runs the node or the host's own services: give the application a user of its own")
      }
      isRequesters = user == requester.user
    case .controlGroup(let group):
      guard group.id != nil else { throw CaptureError("there is no \(self); see: systemd-cgls") }
      guard !group.components.isEmpty, ControlGroup(ofProcess: getpid()).map(group.contains) != true else {
        throw CaptureError("\(self) contains the node itself: name the application's own group")
      }
      isRequesters = group.owner == requester.user || group == ControlGroup(ofProcess: requester.process)
    }
    guard isRequesters || requester.user == 0 || requester.user == geteuid() else {
      throw CaptureError("user \(requester.user) may capture only its own processes, not those of \(self): run this as root")
    }
  }
}

/// Traffic that bypasses the mesh, selected by destination port or by remote address.
public enum Exclusion: Hashable, Sendable {
  case port(UInt16)
  case addresses(AddressBlock)

  /// - Parameter lists: each with ports and CIDR blocks between commas.
  public static func parse(_ lists: [String]) throws(CaptureError) -> [Exclusion] {
    let items = lists.flatMap { $0.split { $0 == "," || $0 == " " } }
    guard items.count <= CaptureLimits.exclusionsMax else {
      throw CaptureError("a workload has at most \(CaptureLimits.exclusionsMax) exclusions: join addresses into blocks")
    }
    return try items.map { item throws(CaptureError) in
      if let port = parseDecimal(item.utf8, max: 65_535), port > 0 { return .port(UInt16(port)) }
      if let block = AddressBlock(String(item)) { return .addresses(block) }
      throw CaptureError("an exclusion is a port or an address block, like 5432 or 10.1.0.0/16, not '\(item)'")
    }
  }
}

/// The exclusions of one workload.
public struct Exclusions: Hashable, Sendable, Codable {
  public let outbound: [Exclusion]
  let inbound: [Exclusion]

  public static let none = Exclusions()

  private init() {
    outbound = []
    inbound = []
  }

  public init(outbound: [String], inbound: [String]) throws(CaptureError) {
    self.outbound = try Exclusion.parse(outbound)
    self.inbound = try Exclusion.parse(inbound)
  }

  /// The address blocks whose calls are not captured.
  public var inboundBlocks: [String] { inbound.compactMap { if case .addresses(let block) = $0 { "\(block)" } else { nil } } }

  /// The ports whose calls are not captured.
  public var inboundPorts: [UInt16] { inbound.compactMap { if case .port(let port) = $0 { port } else { nil } } }

  /// The ports at which connections from other hosts are captured. An application on loopback stays out of their reach.
  public func capturedPorts(of ports: [UInt16], listeningAt address: IPAddress) -> [UInt16] {
    address.isLoopback ? [] : Set(ports).filter { !inbound.contains(.port($0)) }.sorted()
  }
}

/// How a workload that shares the host's network is captured.
public struct HostCaptureSettings: Hashable, Sendable, Codable {
  public let selector: ProcessSelector
  public let inboundPorts: [UInt16]
  public let exclusions: Exclusions
  /// Whether the workload's traffic is rejected while the node is down, instead of bypassing the mesh.
  public let failsClosed: Bool
  /// The control group whose listeners are captured at any port; nil where only `inboundPorts` are.
  public let guardedGroup: ControlGroup?
  /// The workload's address, set if `guardedGroup` has all its listeners. Others may then use its ports at other IPs.
  public var address: IPAddress?

  public var capturesInbound: Bool { !inboundPorts.isEmpty || guardedGroup != nil }

  /// - Parameter guardsOtherPorts: whether undeclared ports are captured too. That needs a cgroup, as rules cannot match a listener by user.
  public init(
    selector: ProcessSelector, inboundPorts: [UInt16], exclusions: Exclusions, failsClosed: Bool, guardsOtherPorts: Bool = false
  ) {
    guardedGroup = guardsOtherPorts ? selector.controlGroup : nil
    self.selector = selector
    self.inboundPorts = inboundPorts
    self.exclusions = exclusions
    self.failsClosed = failsClosed
  }

  /// Whether a listener of the host is the workload's, and at a port that is not excluded.
  public func owns(_ listener: ListenerTable.Entry) -> Bool {
    guard !exclusions.inboundPorts.contains(listener.port) else { return false }
    return switch selector {
    case .controlGroup(let group): group.contains(id: listener.controlGroup)
    case .user(let user): listener.user == user
    }
  }

  /// Describes the conflict with another workload's capture settings; nil if there is none.
  public func conflict(with other: HostCaptureSettings) -> String? {
    selector == other.selector ? "\(selector)" : inboundPorts.first(where: other.inboundPorts.contains).map { "port \($0)" }
  }
}
