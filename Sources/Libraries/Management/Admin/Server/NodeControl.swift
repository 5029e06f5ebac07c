import AdminProtocol
import Cluster
import Consensus
import Glibc
import Membership
import Networking
import Problems

/// The admin API's queries and actions that concern the whole process. `Nodes` implements them.
public protocol NodeControl: Sendable {
  /// The reasons why the node is not ready come first.
  var problems: [Problem] { get async }
  var certificates: [HeldCertificate] { get async }
  /// The CAs of the nodes, which issue the certificates of the Kubernetes API and of its users.
  var nodeAuthorities: [Certificate] { get }
  /// True while the node waits for the workloads of the process that it replaces.
  var isResuming: Bool { get async }
  var recentLog: String { get }

  /// The first part of `/metrics`.
  func metricsText() async -> [UInt8]
  /// Has other members connect to this node's mesh port.
  func surveyReachability() async -> ReachabilityInfo
  func newToken(contacts: [Seed], decided: ClusterSettings) -> JoinTokenText
  /// Starts the installed program, and returns the id of its process.
  func prepareReload(drainSeconds: Double?) async throws -> pid_t
  /// Hands the node over to the process that `prepareReload` started.
  func beginReload() async
  /// Notes on the disk that the node starts only with `--rejoin`.
  func recordDeparture() async throws
  /// Stops the node.
  func leaveForGood() async
  /// Returns nil while the Kubernetes API is closed.
  func kubernetesAddress(opening: Bool) async throws -> SocketAddress?
  func closeKubernetesAPI() async throws
}
