import Cluster
import Consensus
import Membership
import MeshObjects
import Problems

/// One row of `mesh-node members`.
public struct MemberInfo: Codable, Sendable, Hashable {
  public var name: String
  public var address: String
  /// An address of the other family, on a dual-stack host.
  public var secondAddress: String?
  /// alive, suspect, dead or left. `unseen` comes only where the query asks for such nodes.
  public var state: String
  public var incarnation: UInt64
  public var locality: String
  /// Seconds in this state, as this node saw it.
  public var since: Double
  /// Raft: leader, voter or learner.
  public var consensus: String
  public var roles: [String]
  public var workloads: Int
  /// Configuration revision the node serves; nil while unknown.
  public var revision: UInt64?
  public var gateway: Bool
  public var isLocal: Bool
  public var health: MemberHealthInfo?
  /// The state requested by an operator, if any: draining, leaving or gone.
  public var posture: String?
  /// `control` or `worker`.
  public var nodeClass: String
  /// The grant of a worker node: `NAMESPACE[/ACCOUNT]`.
  public var allow: [String]?
  /// True while its host is in maintenance, otherwise nil.
  public var maintenance: Bool?
  /// The version of its program; nil while unknown.
  public var version: String?

  public init(
    name: String, address: String, secondAddress: String? = nil, state: String, incarnation: UInt64, locality: String,
    since: Double, consensus: String, roles: [String], workloads: Int, revision: UInt64? = nil, gateway: Bool, isLocal: Bool,
    health: MemberHealthInfo? = nil, posture: String? = nil, nodeClass: String, allow: [String]? = nil,
    maintenance: Bool? = nil, version: String? = nil
  ) {
    self.name = name
    self.address = address
    self.secondAddress = secondAddress
    self.state = state
    self.incarnation = incarnation
    self.locality = locality
    self.since = since
    self.consensus = consensus
    self.roles = roles
    self.workloads = workloads
    self.revision = revision
    self.gateway = gateway
    self.isLocal = isLocal
    self.health = health
    self.posture = posture
    self.nodeClass = nodeClass
    self.allow = allow
    self.maintenance = maintenance
    self.version = version
  }
}

extension MemberInfo {
  /// The state of an expected node that this one has not heard of since it started.
  public static let unseen: String = "unseen"

  /// The state as displayed in tables.
  public var shownState: String {
    if maintenance == true { return "maintenance" }
    if let trouble = health?.trouble { return trouble }
    return state == "alive" ? posture ?? state : MemberState.shown(state, posture: posture)
  }
}

/// One row of `mesh-node roles`.
public struct RoleInfo: Codable, Sendable, Hashable {
  public var role: String
  public var holder: String?
  public var epoch: UInt64
  /// alive, suspect, dead, left, or unknown.
  public var holderState: String
  /// As `MemberInfo.posture`.
  public var holderPosture: String?
  public var assignedAt: String?
  public var reason: String
  /// Whether a leader confirms the holder, as far as the answering node knows.
  public var isConfirmed: Bool
  /// False if the answering node knows no leader with a quorum, so that the holder is only the last one that it knows.
  public var hasLeader: Bool
  /// The role's latest assignments, newest first; nil unless the query asks for them.
  public var moves: [RoleMove]?

  public init(
    role: String, holder: String? = nil, epoch: UInt64, holderState: String, holderPosture: String? = nil,
    assignedAt: String? = nil, reason: String, isConfirmed: Bool, hasLeader: Bool, moves: [RoleMove]? = nil
  ) {
    self.role = role
    self.holder = holder
    self.epoch = epoch
    self.holderState = holderState
    self.holderPosture = holderPosture
    self.assignedAt = assignedAt
    self.reason = reason
    self.isConfirmed = isConfirmed
    self.hasLeader = hasLeader
    self.moves = moves
  }

  /// The holder's state in tables.
  public var shownHolderState: String {
    let shown = MemberState.shown(holderState, posture: holderPosture)
    return !isConfirmed && shown == "alive" ? "unconfirmed" : shown
  }
}

/// `mesh-node status`: this node in one page.
public struct NodeStatus: Codable, Sendable, Hashable {
  public var cluster: String
  public var node: String
  public var version: String
  public var address: String
  public var secondAddress: String?
  public var uptimeSeconds: Double
  public var ready: Bool
  /// The reasons why the node is not ready, and problems that do not stop it.
  public var notes: [String]
  /// The notes as problems with codes.
  public var problems: [Problem]
  public var consensus: ConsensusInfo
  public var revision: UInt64
  public var servedRevision: UInt64
  public var registryDigest: String
  public var trustBundleVersion: UInt64
  /// Nil while the node does not have the join secret.
  public var joinSecretFile: String?
  public var members: MemberCount
  /// The nodes in `members.left` that have not left permanently.
  public var stoppedNodes: [String]
  /// Expected nodes that this one has not heard of since it started, which `members` does not count.
  public var unseenNodes: [String]
  /// The voters that a new cluster needs before it can bootstrap; nil once it has.
  public var waitingFor: [String]?
  public var listeners: [ListenerInfo]
  /// The first certificate of each kind to expire.
  public var certificates: [CertificateInfo]
  public var requests: RequestCount
  public var links: [LinkInfo]
  /// Accepted objects that are not in force, each with the reason.
  public var notEnforced: [String]
  /// Stored objects that are meant to restrict access and do not, each with the remedy.
  public var openGuards: [String]
  public var xdsClients: [XDSClientStatus]
  public var movingAddresses: [VIPOwnership]
  /// As in `MemberInfo`.
  public var nodeClass: String
  public var allow: [String]?
  /// The commands of 0.6.0 cannot read a status without this key.
  private var hardened: Bool = true
  /// The oldest first.
  public var replacedProcesses: [ReplacedProcessInfo]
  /// By floating address, the node that holds it.
  public var floatingAddresses: [String: String]?
  /// This host's systemd units that are attached to the mesh but not running.
  public var stoppedUnits: [StoppedUnitInfo]
  /// The connections that detached workloads still have through this node.
  public var leftoverConnections: Int
  /// This host's systemd services that have not been restarted since they were detached from the mesh.
  public var unitsToRestart: [String]

  public init(
    cluster: String, node: String, version: String, address: String, secondAddress: String? = nil, uptimeSeconds: Double,
    ready: Bool, notes: [String], problems: [Problem], consensus: ConsensusInfo, revision: UInt64,
    servedRevision: UInt64, registryDigest: String, trustBundleVersion: UInt64, joinSecretFile: String? = nil,
    members: MemberCount, stoppedNodes: [String], unseenNodes: [String], waitingFor: [String]? = nil,
    listeners: [ListenerInfo], certificates: [CertificateInfo], requests: RequestCount, links: [LinkInfo],
    notEnforced: [String], openGuards: [String], xdsClients: [XDSClientStatus],
    movingAddresses: [VIPOwnership], nodeClass: String, allow: [String]? = nil,
    replacedProcesses: [ReplacedProcessInfo], floatingAddresses: [String: String]? = nil,
    stoppedUnits: [StoppedUnitInfo], leftoverConnections: Int, unitsToRestart: [String]
  ) {
    self.cluster = cluster
    self.node = node
    self.version = version
    self.address = address
    self.secondAddress = secondAddress
    self.uptimeSeconds = uptimeSeconds
    self.ready = ready
    self.notes = notes
    self.problems = problems
    self.consensus = consensus
    self.revision = revision
    self.servedRevision = servedRevision
    self.registryDigest = registryDigest
    self.trustBundleVersion = trustBundleVersion
    self.joinSecretFile = joinSecretFile
    self.members = members
    self.stoppedNodes = stoppedNodes
    self.unseenNodes = unseenNodes
    self.waitingFor = waitingFor
    self.listeners = listeners
    self.certificates = certificates
    self.requests = requests
    self.links = links
    self.notEnforced = notEnforced
    self.openGuards = openGuards
    self.xdsClients = xdsClients
    self.movingAddresses = movingAddresses
    self.nodeClass = nodeClass
    self.allow = allow
    self.replacedProcesses = replacedProcesses
    self.floatingAddresses = floatingAddresses
    self.stoppedUnits = stoppedUnits
    self.leftoverConnections = leftoverConnections
    self.unitsToRestart = unitsToRestart
  }
}

public struct StoppedUnitInfo: Codable, Sendable, Hashable {
  public var unit: String
  public var ports: [UInt16]
  /// The ports on which connections from other hosts are refused.
  public var closedPorts: [UInt16]

  public init(unit: String, ports: [UInt16], closedPorts: [UInt16]) {
    self.unit = unit
    self.ports = ports
    self.closedPorts = closedPorts
  }
}

public struct ConsensusInfo: Codable, Sendable, Hashable {
  public var state: String
  public var term: UInt64
  public var leader: String?
  public var commitIndex: UInt64
  public var voters: [String]
  public var learners: [String]

  public init(state: String, term: UInt64, leader: String? = nil, commitIndex: UInt64, voters: [String], learners: [String]) {
    self.state = state
    self.term = term
    self.leader = leader
    self.commitIndex = commitIndex
    self.voters = voters
    self.learners = learners
  }

  /// The Raft state as displayed to users.
  public var shownState: String { state == RaftStatus.State.preCandidate.rawValue ? "pre-candidate" : state }
}

public struct MemberCount: Codable, Sendable, Hashable {
  public var alive: Int
  public var suspect: Int
  public var dead: Int
  public var left: Int

  public init(alive: Int, suspect: Int, dead: Int, left: Int) {
    self.alive = alive
    self.suspect = suspect
    self.dead = dead
    self.left = left
  }
}

public struct ListenerInfo: Codable, Sendable, Hashable {
  public var kind: String
  public var address: String
  public var detail: String
  public var error: String?

  public init(kind: String, address: String, detail: String, error: String? = nil) {
    self.kind = kind
    self.address = address
    self.detail = detail
    self.error = error
  }
}

public struct RequestCount: Codable, Sendable, Hashable {
  public var total: UInt64
  /// The number of requests sent from this node that got a 5xx response.
  public var serverErrors: UInt64
  public var active: UInt64

  public init(total: UInt64, serverErrors: UInt64, active: UInt64) {
    self.total = total
    self.serverErrors = serverErrors
    self.active = active
  }
}

public struct LinkInfo: Codable, Sendable, Hashable {
  public var peer: String
  public var state: String
  public var roundTripMilliseconds: Double?
  public var detail: String

  public init(peer: String, state: String, roundTripMilliseconds: Double? = nil, detail: String) {
    self.peer = peer
    self.state = state
    self.roundTripMilliseconds = roundTripMilliseconds
    self.detail = detail
  }
}

/// One certificate of `mesh-node cert list`.
public struct CertificateInfo: Codable, Sendable, Hashable {
  public var name: String
  /// node, workload, gateway, client-ca or ca.
  public var kind: String
  public var issuer: String
  public var serial: String
  public var notBefore: String
  public var notAfter: String
  /// valid, expiring or expired.
  public var state: String
  /// The problem and its remedy; nil for a valid certificate.
  public var note: String?
  /// The host names in a gateway's certificate.
  public var hosts: [String]?

  public init(
    name: String, kind: String, issuer: String, serial: String, notBefore: String, notAfter: String, state: String,
    note: String? = nil, hosts: [String]? = nil
  ) {
    self.name = name
    self.kind = kind
    self.issuer = issuer
    self.serial = serial
    self.notBefore = notBefore
    self.notAfter = notAfter
    self.state = state
    self.note = note
    self.hosts = hosts
  }
}

public struct VersionInfo: Codable, Sendable, Hashable {
  public var version: String
  public var protocolMinimum: UInt32
  public var protocolMaximum: UInt32
  public var swift: String
  public var openSSL: String
  public var sqlite: String
  /// The data formats that the program reads.
  public var dataFormatMinimum: UInt16
  public var dataFormatMaximum: UInt16

  public init(
    version: String, protocolMinimum: UInt32, protocolMaximum: UInt32, swift: String, openSSL: String, sqlite: String,
    dataFormats: ClosedRange<UInt16>
  ) {
    dataFormatMinimum = dataFormats.lowerBound
    dataFormatMaximum = dataFormats.upperBound
    self.version = version
    self.protocolMinimum = protocolMinimum
    self.protocolMaximum = protocolMaximum
    self.swift = swift
    self.openSSL = openSSL
    self.sqlite = sqlite
  }
}

/// Whether other members can connect to a node, as found just now.
public struct ReachabilityInfo: Codable, Sendable {
  public var reachedFrom: [String]
  /// Names the members that could not connect; nil if all that responded could.
  public var problem: String?

  public init(reachedFrom: [String], problem: String?) {
    self.reachedFrom = reachedFrom
    self.problem = problem
  }
}

/// One assignment of a role.
public struct RoleMove: Codable, Sendable, Hashable {
  public var time: String
  public var epoch: UInt64
  /// Nil if no node remembers the former holder.
  public var from: String?
  /// Nil if the role was given back.
  public var to: String?
  public var reason: String

  public init(time: String, epoch: UInt64, from: String? = nil, to: String? = nil, reason: String) {
    self.time = time
    self.epoch = epoch
    self.from = from
    self.to = to
    self.reason = reason
  }
}
