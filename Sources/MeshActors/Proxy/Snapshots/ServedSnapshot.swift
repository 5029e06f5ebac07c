import Consensus
import JOSE
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel

/// The snapshot that the proxy threads serve, and the outcome of publishing it.
public struct ServedSnapshot: Sendable {
  public let snapshot: MeshSnapshot
  public let listeners: [ListenerStatus]
  /// The JWT rules of the whole mesh, whose key sets are prefetched.
  public let tokenRules: [TokenRule]
  /// The fetched key sets, and those of the trust domains that a rule names.
  public let keySets: [TokenRule.KeySource: JSONWebKeySet]
  /// The parts of the configuration that have no effect on this node.
  public let findings: [Finding]
  /// Objects of the log that are not in force, each with the reason.
  public var notEnforced: [String] { reasonsOfUnenforced.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" } }
  private let reasonsOfUnenforced: [RecordKey: String]
  let openGuards: [OpenGuard]
  /// Ports that could not be opened; they are tried again until they can.
  public let unopened: [UnopenedPort]
  /// Ports that open as soon as their gateway has its certificate.
  var withheld: [UnopenedPort] = []
  /// False until this node has received the cluster's state, in this run or an earlier one. Until then it proxies nothing.
  public let hasClusterState: Bool
  /// The number of the trial whose change is in the snapshot.
  public let trial: UInt64?
  /// The node that holds each floating address.
  public let floatingHolders: [String: String]
  /// The certificates in use; nil while the node has only the one that it started with.
  public let certificates: CertificateManager.Holdings?
  /// The restricted ports that no packet rule guards, since this node cannot load any.
  public var unguardedPlaces: [WorkloadKey: [SocketAddress]] = [:]
  public var stoppedUnits: [StoppedUnit] = []
  /// Whether a default-deny policy exists. Computed only on a node with captured workloads.
  public var hasDefaultDeny: Bool = false
  public var followed: FollowedState?

  init(_ state: ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler, _ listeners: [ListenerStatus]) {
    snapshot = state.snapshot
    self.listeners = listeners
    tokenRules = compiler.tokenRules
    keySets = state.keySets
    findings = round.findings
    reasonsOfUnenforced = round.stored.reasons
    openGuards = round.stored.openGuards
    unopened = listeners.compactMap { UnopenedPort($0, state.snapshot) } + compiler.displacedPorts.map { UnopenedPort($0) }
    hasClusterState = round.hasClusterState
    trial = round.trial
    floatingHolders = round.floatingHolders
    certificates = round.contexts.holdings
  }

  /// How many objects are meant to restrict access and do not.
  public var openGuardCount: Int { openGuards.count }
}
