import AdminProtocol
import MeshObjects
import NodeSetup

/// `analyze --summary`: the verdict on a repository. It reads files and asks no node.
struct MigrationAnalysis {
  let arguments: Arguments

  /// All files are held in memory with their parse trees. The largest platform repositories have a tenth of this.
  private static let bytesMax = 128 << 20

  func run(failingFrom threshold: Finding.Severity) throws -> ExitStatus {
    let ports = MeshPorts()
    let verdict = Server.code.migrationVerdict(
      of: try sources(), namespace: arguments.namespace, adopting: arguments.allValues("adopt"),
      nodePorts: NodePorts(
        mesh: ports.mesh, link: ports.link, metrics: ports.metrics, health: ports.health, outboundFirst: ports.outboundFirst))
    try show(verdict, as: arguments.format) { MigrationSummary(verdict: $0).lines }
    let failing: [MigrationVerdict.Outcome] = threshold == .error ? [.refused] : [.refused, .withoutEffect, .partly]
    return failing.contains { verdict.count($0) > 0 } ? .found : .done
  }

  /// Reads the repository's files that contain objects. An unreadable file does not stop the analysis.
  private func sources() throws -> [ConfigSource] {
    let paths = arguments.allValues("filename") + arguments.operands
    guard !paths.isEmpty, !arguments.flag("live") else {
      throw UsageError("--summary takes files, and no --live: mesh-node analyze --summary FOLDER")
    }
    var sources = [ConfigSource]()
    var bytes = 0
    for file in try paths.flatMap({ try $0 == "-" ? [$0] : ConfigSources.folder($0, true) }) {
      do {
        let name = file == "-" ? "standard input" : file
        let path = file == "-" ? "/dev/stdin" : file
        let source = try ConfigSources.source(name, reading: path)
        guard file.contains("kustomization") || source.bytes.firstRange(of: "apiVersion".utf8) != nil else { continue }
        sources.append(source)
        bytes += source.bytes.count
      } catch {
        Terminal.errorLine("warning: left out of the verdict: \(error)")
      }
      guard bytes <= Self.bytesMax else {
        throw CommandFailure("more than \(Self.bytesMax >> 20) MiB of objects: analyze the folders one by one")
      }
    }
    return sources
  }
}
