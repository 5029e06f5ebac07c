import BookinfoConfiguration
import Cluster
import Glibc
import NodeSetup
import Primitives

/// Writes the demo's files into a folder that has no cluster file. Other commands find them there too, and the user owns them
/// from then on.
enum DemoFiles {
  static let folder: String = "bookinfo"

  /// - Parameter network: the first three numbers of the nodes' addresses.
  private static func clusterFile(on network: String) -> String {
    """
    {
      "cluster": "bookinfo",
      "trustDomain": "cluster.local",
      "voters": 3,
      "dataDirectory": ".mesh/{node}",
      "joinSecretFile": ".mesh/join-secret",
      "nodes": [
        { "name": "n1", "address": "\(network).1", "locality": "local/a/1", "gateway": true },
        { "name": "n2", "address": "\(network).2", "locality": "local/b/1", "gateway": true },
        { "name": "n3", "address": "\(network).3", "locality": "local/c/1" }
      ],
      "localEndpointNamespaces": ["default"],
      "scriptNamespaces": ["default"],
      "config": ["\(folder)"]
    }

    """
  }

  /// The cluster file that the arguments name. Where nobody names one and none is there, it is written with Bookinfo's configuration.
  static func load(_ arguments: Arguments) throws -> ClusterFile {
    // The demo never defaults to an installed node's cluster file.
    let path = arguments.namedFile ?? ClusterFile.standardPath
    if path == ClusterFile.standardPath, !fileExists(path) {
      try write(in: ".", network: "127.0.0")
      Terminal.line(
        "wrote \(path) and \(folder)/, Bookinfo's configuration; after an edit there, run: mesh-node apply -f \(folder)")
    }
    return try ClusterFile(readingFile: path)
  }

  /// Writes a cluster file of three nodes, and Bookinfo's configuration.
  static func write(in directory: String, network: String) throws {
    do {
      try writeConfiguration(in: directory)
      try replaceFile("\(directory)/\(ClusterFile.standardPath)", with: Array(clusterFile(on: network).utf8), mode: 0o644)
    } catch { throw CommandFailure("the demo writes its files here, and cannot: \(error)") }
  }

  /// Writes Bookinfo's configuration files. Files that are there already stay as they are.
  static func writeConfiguration(in directory: String) throws(FileError) {
    let base = "\(directory)/\(folder)"
    // Make the folders accessible to the user who ran the demo with sudo.
    for path in [base, "\(base)/examples"] where !fileExists(path) {
      try createDirectories(path)
      chmod(path, 0o755)
    }
    for file in BookinfoConfiguration.files where !fileExists("\(base)/\(file.path)") {
      try replaceFile("\(base)/\(file.path)", with: file.bytes, mode: 0o644)
    }
  }

  /// The first entry of the file's `config`, as the user would type it.
  static func folder(of file: ClusterFile) -> String? {
    file.config.first.map { file.directory == "." ? $0 : file.resolved($0) }
  }
}
