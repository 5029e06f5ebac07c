import MeshObjects
import Primitives
import SnapshotModel

/// A port that a gateway does not open, since another gateway of its node has it at the same address.
public struct DisplacedPort: Sendable, Hashable {
  public let address: String
  public let reason: String
  /// The Gateways that are not served there, `namespace/name`.
  public let gateways: [String]
}

/// Shares the addresses and ports of a node among its gateways. A port has one gateway, so that neither routes nor policies mix.
struct GatewayPorts {
  private struct Claim {
    let workload: WorkloadRecord
    /// A team's gateway never takes a port from another gateway, even if its Gateway is older.
    let isOfTeam: Bool
    var listeners: [GatewayListener] = []
    /// When its oldest Gateway was created. A newer gateway never takes a port from one that is already serving.
    var created = UInt64.max

    var rank: (Int, UInt64, Int, String) {
      let teamsLast = isOfTeam ? 1 : 0
      let namedLast = GatewayLabels.isNamed(workload.labels) ? 1 : 0
      return (teamsLast, created, namedLast, workload.key)
    }
  }

  private let hosts: [String]
  private let teams: Set<String>
  private var claims: [(place: GatewayBinding, claim: Claim)] = []
  private(set) var listeners: [GatewayListener] = []
  private(set) var displaced: [DisplacedPort] = []
  private(set) var findings: [Finding] = []

  init(_ settings: MeshSettings) {
    hosts = [settings.localAddress, settings.secondAddress].compactMap(\.self)
    teams = settings.teams
  }

  /// Records the ports that a gateway's listeners claim. `settle` decides which claims win.
  ///
  /// - Parameter created: returns when a Gateway was created.
  mutating func add(_ found: [GatewayListener], of workload: WorkloadRecord, created: (ObjectKey) -> UInt64?) {
    // An external Envoy gateway listens on its own address, so it does not compete for the node's ports.
    guard workload.isNodeGateway else {
      listeners += found
      return
    }
    let ownAddresses = GatewayLabels.addresses(workload.labels)
    var byPlace: [GatewayBinding: Claim] = [:]
    for var listener in found {
      if let key = listener.keys.first(where: { teams.contains($0.namespace) }),
        !listener.isGiven(to: workload, at: ownAddresses)
      {
        findings.append(
          Finding(
            severity: .error, code: Finding.Code.beyondTeam, object: key.description, path: .spec,
            reason: "\(listener.place.name) is not opened: a team's gateway has only the addresses or ports that it was given",
            hint: "see: mesh-node gateway list"))
        continue
      }
      let age = listener.keys.compactMap(created).min() ?? .max
      let binds: [String?] = listener.bind == nil && !ownAddresses.isEmpty ? ownAddresses : [listener.bind]
      for bind in binds {
        listener.bind = bind
        var claim =
          byPlace.removeValue(forKey: listener.place) ?? Claim(workload: workload, isOfTeam: teams.contains(workload.namespace))
        claim.listeners.append(listener)
        claim.created = min(claim.created, age)
        byPlace[listener.place] = claim
      }
    }
    claims += byPlace.sorted { $0.key.name < $1.key.name }.map { (place: $0.key, claim: $0.value) }
  }

  /// Grants the claims in the order of their rank. A claim is refused whole if another gateway already has one of its sockets.
  mutating func settle() {
    var holders: [GatewayBinding: Claim] = [:]
    for (place, claim) in claims.sorted(by: { $0.claim.rank < $1.claim.rank }) {
      let places = (place.bind.map { [$0] } ?? hosts).map { GatewayBinding(port: place.port, bind: $0, isUDP: place.isUDP) }
      if let taken = places.first(where: { holders[$0].map { $0.workload.key != claim.workload.key } ?? false }),
        let holder = holders[taken]
      {
        note(claim, at: taken, heldBy: holder)
      } else {
        for place in places { holders[place] = claim }
        listeners += claim.listeners
      }
    }
    listeners.sort { ($0.port, $0.server, $0.bind ?? "") < ($1.port, $1.server, $1.bind ?? "") }
  }

  private mutating func note(_ claim: Claim, at place: GatewayBinding, heldBy holder: Claim) {
    let reason = "the gateway \(holder.workload.namespace)/\(holder.workload.name) has this port"
    let hint =
      "give the gateway \(claim.workload.namespace)/\(claim.workload.name) an address of its own (gateway add --address)"
    let keys = Set(claim.listeners.flatMap(\.keys))
    let unserved = keys.subtracting(holder.listeners.flatMap(\.keys))
    for key in keys.sorted() {
      findings.append(
        Finding(
          severity: unserved.contains(key) ? .error : .warning, code: Finding.Code.conflictingGateways, object: key.description,
          path: .spec, reason: "\(claim.workload.name) does not open \(place.name): \(reason)", hint: hint))
    }
    guard !unserved.isEmpty else { return }
    displaced.append(
      DisplacedPort(
        address: place.name, reason: "\(reason); \(hint)", gateways: unserved.map { "\($0.namespace)/\($0.name)" }.sorted()))
  }
}

extension GatewayListener {
  /// Whether a team's gateway may open this listener: at a VIP, at the gateway's own addresses, or, if it has none, on a port
  /// that it was registered with.
  fileprivate func isGiven(to gateway: WorkloadRecord, at addresses: [String]) -> Bool {
    if isAtVIP { return true }
    if !addresses.isEmpty { return bind.map(addresses.contains) ?? true }
    return (bind == nil || NodePorts.isEveryAddress(bind)) && gateway.ports.contains { $0.port == port }
  }

  /// The keys of its Gateways.
  package var keys: [ObjectKey] {
    gateways.enumerated().map { index, name in
      ObjectKey(
        kind: index < classes.count ? .kubernetesGateway : .gateway, namespace: String(name.prefix { $0 != "/" }),
        name: String(name.drop { $0 != "/" }.dropFirst()))
    }
  }
}
