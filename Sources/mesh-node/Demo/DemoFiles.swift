import BookinfoConfiguration
import Cluster
import Nodes

/// What the demo needs of files, written into a folder that has no cluster file: every other command finds them there, too, and they are
/// the user's from then on.
enum DemoFiles {
  private static let folder = "bookinfo"

  static let clusterFile = """
    {
      "cluster": "bookinfo",
      "trustDomain": "cluster.local",
      "voters": 3,
      "dataDirectory": ".mesh/{node}",
      "joinSecretFile": ".mesh/join-secret",
      "nodes": [
        { "name": "n1", "address": "127.0.0.1", "locality": "local/a/1", "gateway": true },
        { "name": "n2", "address": "127.0.0.2", "locality": "local/b/1", "gateway": true },
        { "name": "n3", "address": "127.0.0.3", "locality": "local/c/1" }
      ],
      "config": ["\(folder)"]
    }

    """

  /// The cluster file that the arguments name. Where nobody names one and none is there, it is written with Bookinfo's configuration;
  /// files that are there already stay as they are.
  static func load(_ arguments: Arguments) throws -> ClusterFile {
    // Never the file of an installed node.
    let path = ClusterFile.path(arguments, default: ClusterFile.standardPath)
    if path == ClusterFile.standardPath, !fileExists(path) {
      do {
        try createDirectories("\(folder)/examples")
        let missing = BookinfoConfiguration.files.filter { !fileExists("\(folder)/\($0.path)") }
        for file in missing { try replaceFile("\(folder)/\(file.path)", with: file.bytes, mode: 0o644) }
        try replaceFile(path, with: Array(clusterFile.utf8), mode: 0o644)
      } catch { throw CommandFailure("the demo writes its files here, and cannot: \(error)") }
      Terminal.line("wrote \(path) and \(folder)/, Bookinfo's configuration: change them as you like")
    }
    return try ClusterFile.load(arguments)
  }
}
