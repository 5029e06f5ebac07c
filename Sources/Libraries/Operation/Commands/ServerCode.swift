import AdminProtocol
import Cluster
import MeshObjects
import NodeSetup
import Synchronization

/// What some commands need of the server's modules. This target does not import those, so that it compiles beside them. The
/// program supplies this instead.
public protocol ServerCode: Sendable {
  // MARK: Starting and recovering a node

  func start(_ arguments: Arguments) async throws -> ExitStatus
  func restore(_ arguments: Arguments) throws -> ExitStatus
  func recoverQuorum(_ arguments: Arguments) throws -> ExitStatus
  /// Reads a backup from a file, or from standard input if the name is `-`.
  func backup(named name: String, _ arguments: Arguments) throws -> any RestorableBackup
  var restartSignal: Int32 { get }

  // MARK: The rules of a node, for commands that apply them without asking one

  /// Throws the errors for which any node would reject the registration.
  func validate(_ request: WorkloadRequest, nodeAddress: String) throws
  func migrationVerdict(of sources: [ConfigSource], namespace: String, adopting classes: [String], nodePorts: NodePorts)
    -> MigrationVerdict
  /// Nil if this process's limit of open files is high enough for a node.
  var openFilesWarning: String? { get }
  var replacedProcessesMax: Int { get }

  // MARK: The APIs for kubectl and Envoy

  var kubeconfigRoles: [String] { get }
  /// The columns that `get` adds for objects of one kind.
  func columns(of objects: [StoredObjectInfo], _ kind: ObjectKind, gateways: [GatewayInfo]) -> [(head: String, cells: [String])]
  func xdsBootstrap(socket: String, directory: String, id: String) -> any XDSBootstrap
}

/// A backup from which `bootstrap --restore` begins a cluster.
public protocol RestorableBackup: Sendable {
  var backup: Backup { get }
  /// A name for the restored cluster.
  var nextName: String { get }
  var domains: RestoredDomains { get }
  /// The Secrets that a cluster with the join secret of this file could not open.
  func unopenedSecrets(for file: ClusterFile) -> [String]
  /// Writes the data directory of the file's first node, and returns a summary for the user.
  func restore(into file: ClusterFile) throws -> [String]
}

/// The contents of the files that point an xDS client at its node.
public protocol XDSBootstrap {
  /// The variable of the environment that tells Envoy its workload.
  static var workloadVariable: String { get }
  var grpc: [UInt8] { get }
  func envoy(isDelta: Bool, adminSocket: String) -> [UInt8]
}

/// Holds the `ServerCode` of this process. Parsing and help do not need it.
enum Server {
  private static let linked: Mutex<(any ServerCode)?> = Mutex(nil)

  static func link(_ code: any ServerCode) { linked.withLock { $0 = code } }

  static var code: any ServerCode {
    guard let code = linked.withLock({ $0 }) else { preconditionFailure("a command runs only through Dispatcher.main") }
    return code
  }
}
