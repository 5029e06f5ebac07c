import Cluster
import Glibc
import NodeSetup
import Primitives

extension ClusterFile {
  static let standardPath = "cluster.json"

  /// The cluster file's path, from `--config`, `$MESH_CONFIG` or the default.
  static func path(_ arguments: Arguments) throws -> String {
    try arguments.namedFile ?? arguments.fileChoice.path(for: arguments.scope)
  }

  public static func load(_ arguments: Arguments) throws -> ClusterFile {
    let path = try path(arguments)
    guard arguments.namedFile != nil || fileExists(path) else {
      throw CommandFailure(
        """
        found neither ./\(standardPath) nor \(InstalledNode.clusterFile)
        Change to the folder of your cluster file, or name it with --config FILE. To set this host up, use mesh-node bootstrap or join.
        """)
    }
    do { return try ClusterFile(readingFile: path) } catch { throw CommandFailure(error.description) }
  }

  /// The node that `--node` or `$MESH_NODE` names, else the one of this host.
  public func chosenNode(_ arguments: Arguments) throws -> Node {
    guard let name = arguments.namedNode else {
      if let hostMismatch { throw CommandFailure(hostMismatch) }
      return (arguments.scope == .stoppedNode ? nodeBesideOtherHost : nil) ?? nodeOfThisHost
    }
    guard let node = nodes.first(where: { $0.name.string == name }) else {
      let near = Spelling.nearest(to: name, among: nodes.map(\.name.string)).map { "; did you mean \($0)?" } ?? "."
      throw UsageError("\(path) has no node '\(name)'\(near) It has \(nodes.map(\.name.string).joined(separator: ", ")).")
    }
    return node
  }
}

extension Arguments {
  var namedFile: String? { value("config") ?? setting("MESH_CONFIG") }
  var namedNode: String? { value("node") ?? setting("MESH_NODE") }
}

/// A variable of the environment; an empty one counts as none.
private func setting(_ name: String) -> String? {
  guard let value = getenv(name).map({ String(cString: $0) }), !value.isEmpty else { return nil }
  return value
}
