import Admin
import AdminProtocol
import Commands
import EnvoyAPI
import MeshActors
import MeshObjects
import Nodes

/// Gives the command line what it needs of the server's modules.
struct LinkedServer: ServerCode {
  func start(_ arguments: Arguments) async throws -> ExitStatus { try await StartCommand.run(arguments) }
  func restore(_ arguments: Arguments) throws -> ExitStatus { try RecoveryCommands.restore(arguments) }
  func recoverQuorum(_ arguments: Arguments) throws -> ExitStatus { try RecoveryCommands.recoverQuorum(arguments) }
  func backup(named name: String, _ arguments: Arguments) throws -> any RestorableBackup { try RestoreSource(name, arguments) }
  var restartSignal: Int32 { NodeProcess.restartSignal }

  func validate(_ request: WorkloadRequest, nodeAddress: String) throws { try request.validate(nodeAddress: nodeAddress) }

  func migrationVerdict(of sources: [ConfigSource], namespace: String, adopting classes: [String], nodePorts: NodePorts)
    -> MigrationVerdict
  {
    MigrationVerdict.onThisHost(sources, namespace: namespace, adopting: classes, nodePorts: nodePorts)
  }

  var openFilesWarning: String? { OpenFiles.warning }
  var replacedProcessesMax: Int { ReplacedProcesses.limit }
  var kubeconfigRoles: [String] { KubernetesAccessRequest.roles }

  func columns(of objects: [StoredObjectInfo], _ kind: ObjectKind, gateways: [GatewayInfo]) -> [(head: String, cells: [String])]
  {
    ObjectColumns.columns(of: objects, kind, gateways: gateways)
  }

  func xdsBootstrap(socket: String, directory: String, id: String) -> any XDSBootstrap {
    Bootstrap(socket: socket, directory: directory, id: id)
  }
}

extension Bootstrap: XDSBootstrap {}
