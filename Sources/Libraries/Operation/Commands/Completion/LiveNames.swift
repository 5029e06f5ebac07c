import AdminProtocol
import MeshObjects
import NodeSetup
import Primitives

/// Names that the cluster file or a running node knows.
enum LiveNames: Sendable {
  case nodesOfFile, members, roles, services, workloads, namespaces
  case objects(kind: String)

  /// Short, since the user is waiting at a prompt.
  private static let timeout: Duration = .seconds(1)
  /// Each frozen node that is queried costs `timeout`.
  private static let nodesAskedMax: Int = 3

  init?(placeholder: String) {
    switch placeholder {
    case "NODE": self = .members
    case "ROLE": self = .roles
    case "SERVICE", "CALLER", "TARGET": self = .services
    case "WORKLOAD": self = .workloads
    case "NAMESPACE": self = .namespaces
    default: return nil
    }
  }

  /// Empty after any failure: a message would spoil the line that is being typed.
  ///
  /// - Parameter options: the values on the command line so far, by the name of their option.
  func fetch(given options: [String: String]) -> [String] {
    let words = ["config", "node"].compactMap { name in options[name].map { "--\(name)=\($0)" } }
    guard let arguments = try? Arguments(words, for: .status),
      let file = try? ClusterFile(readingFile: arguments.namedFile ?? ClusterFileChoice.choose(for: .cluster).path)
    else { return [] }
    if case .nodesOfFile = self { return file.nodes.map(\.name.string) }
    guard let own = try? file.chosenNode(arguments) else { return [] }
    let sockets = (arguments.namedNode == nil ? file.nodes : [own]).map { AdminSocket(of: $0, in: file) }
    let names: [String]? = NodeFallback.firstAnswer(among: sockets, from: own.name.string, nodesMax: Self.nodesAskedMax) {
      try ask($0, namespace: options["namespace"] ?? "default")
    }
    // Keep only safe names, since the shell inserts them into the command line unquoted.
    return (names ?? []).filter { $0.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) } }
  }

  private func ask(_ client: AdminClient, namespace: String) throws -> [String] {
    let timeout = Self.timeout
    switch self {
    case .nodesOfFile, .members: return try client.call(AdminAPI.members, timeout: timeout).map(\.name)
    case .roles: return try client.call(AdminAPI.roles, timeout: timeout).map(\.role)
    case .services: return try client.call(AdminAPI.services, timeout: timeout).filter { $0.namespace == namespace }.map(\.name)
    case .workloads:
      return try client.call(AdminAPI.workloads, timeout: timeout).filter { $0.namespace == namespace }.map(\.name)
    case .namespaces:
      let ofObjects = try client.objects("form=row", timeout: timeout).map {
        $0.objectKind == .namespace ? $0.name : $0.namespace
      }
      return try (ofObjects + client.call(AdminAPI.workloads, timeout: timeout).map(\.namespace)).filter { !$0.isEmpty }
    case .objects(let kind):
      guard kind.split(separator: ",").allSatisfy({ ObjectKind(named: String($0)) != nil }) else { return [] }
      let query = "kind=\(queryEscaped(kind))&namespace=\(queryEscaped(namespace))&form=row"
      return try client.objects(query, timeout: timeout).map(\.name)
    }
  }
}
