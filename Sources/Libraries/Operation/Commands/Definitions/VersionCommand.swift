import AdminProtocol
import NodeSetup

extension Command {
  static let version = Command(
    "version", .other, scope: .cluster, traits: [.fitsEitherCluster],
    summary: "print the versions of this program and of the running node",
    examples: ["mesh-node version"]
  ) { arguments in
    struct Versions: Codable {
      var client: VersionInfo
      var node: VersionInfo?
    }
    let running = try? AdminClient(arguments).call(AdminAPI.version)
    try show(Versions(client: .current, node: running), as: arguments.format) { versions in
      var lines = ["mesh-node \(versions.client.version)"]
      lines.append("  link protocol \(versions.client.protocolMinimum)–\(versions.client.protocolMaximum)")
      lines.append("  \(versions.client.dataFormats)")
      lines.append("  Swift \(versions.client.swift), \(versions.client.openSSL), SQLite \(versions.client.sqlite)")
      if isUnoptimised {
        lines.append("  unoptimised: for a first trial, and many times slower than a release")
      }
      if let node = versions.node {
        lines.append("  running node: \(node.version), \(node.dataFormats)")
      }
      return lines
    }
    return .done
  }
}

extension VersionInfo {
  fileprivate var dataFormats: String { "data formats \(dataFormatMinimum)–\(dataFormatMaximum)" }
}

private var isUnoptimised: Bool { _isDebugAssertConfiguration() }
