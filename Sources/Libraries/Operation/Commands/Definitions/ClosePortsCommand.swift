import Capture
import Cluster
import FoundationEssentials
import NodeSetup

extension Command {
  static let closePorts: Command = Command(
    "close-ports", .operate, scope: .node, summary: "close the ports that policies restrict, before the node runs",
    discussion: """
      Loads the packet rules that the installed node had when it last ran, so that restricted ports are closed even if the node
      cannot start. It changes nothing if those rules are in force. The package runs it at boot and after nftables.service.
      """,
    examples: ["sudo mesh-node node close-ports"], options: []
  ) { arguments in
    try requireRoot(arguments)
    let path: String = InstalledNode.guardsFile
    guard fileExists(path) else { return try report(["no port of this host is restricted"], arguments) }
    let stored: StoredGuards
    do {
      stored = try JSONDecoder().decode(
        StoredGuards.self, from: Data(readFile(path, bytesMax: CaptureLimits.storedGuardsBytesMax)))
    } catch { throw CommandFailure("\(path) cannot be read: \(error)\nstart the node, which writes it anew") }
    return try report([try stored.restore() ? "the restricted ports are closed" : "there are no rules to restore"], arguments)
  }
}
