import AdminProtocol
import Cluster
import NodeSetup
import Problems

/// Checks of what the cluster needs from a running node: that it can be called, and that it holds the join secret.
enum ClusterChecks {
  /// - Parameter others: the node's earlier results. A warning there that the node is unreachable is replaced by an error.
  static func added(to others: [CheckResult], _ client: AdminClient, _ status: NodeStatus) -> [CheckResult] {
    var results = others
    do {
      let found = try client.call(AdminAPI.reachability)
      if let problem = found.problem {
        results.removeAll { $0.code == Problem.Code.nodeUnreachable.rawValue && $0.finding == problem }
        results.append(
          CheckResult.error(.peers, problem, why: "the other nodes take its workloads for healthy", fix: nil).coded(
            .nodeUnreachable))
      } else if !found.reachedFrom.isEmpty {
        results.append(.ok(.peers, "this node is reached from \(found.reachedFrom.joined(separator: ", "))"))
      }
    } catch {
      results.append(.skipped(.peers, "it is unknown whether the other nodes reach this one: \(error)", fix: "check again"))
    }
    // A disconnected site is already reported in the node's notes.
    for site in (try? client.call(AdminAPI.sites))?.sites ?? [] where site.relation != "guest" {
      if let time = site.roundTripMilliseconds {
        results.append(.ok(.peers, "site \(site.name) is connected, round trip \(time) ms"))
      }
    }
    if let path = status.joinSecretFile {
      results.append(.ok(.node, "this host has the join secret; \(whatToKeep(secretAt: path))"))
    }
    return results
  }

  /// Only for a node that has never run. A running node reports in its notes whether the cluster still needs the files.
  static func firstConfiguration(of file: ClusterFile, on node: ClusterFile.Node) -> [CheckResult] {
    guard !fileExists("\(file.dataDirectory(of: node))/node.json"), let problem = SeedConfiguration.readingProblem(of: file)
    else { return [] }
    return [
      .warning(
        .node, problem, why: "a new cluster would start without its configuration",
        fix: "copy the files to this host, or remove \"config\" and use: mesh-node apply -f PATH")
    ]
  }

  /// Tells the user what to keep in order to restore the cluster after losing all hosts.
  static func whatToKeep(secretAt path: String) -> String {
    "keep a copy of \(path) and regular backups (mesh-node cluster backup FILE) away from the cluster's hosts"
  }
}
