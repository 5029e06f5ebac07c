import Cluster
import Consensus
import Glibc
import HTTPCodec
import MeshActors
import MeshObjects
import Primitives
import Proxy
import Traffic

/// What a node tells of itself for a report about the mesh, in parts that each fit into one remote call.
struct NodeReport {
  enum Part: String, CaseIterable {
    /// Of the node itself.
    case state
    /// The tables of its proxy.
    case proxy
    case log
    case metrics
    /// The same on all nodes.
    case configuration
  }

  let node: NodeRuntime
  private var routes: AdminRoutes { AdminRoutes(node: node) }

  init(_ node: NodeRuntime) { self.node = node }

  /// - Parameter name: one of `Part`; a newer node may ask for another one.
  func files(ofPart name: String) async throws -> [DiagnosisPart.File] {
    guard let part = Part(rawValue: name) else {
      throw AdminFailure(code: .notFound, message: "this version has no part '\(name)'")
    }
    switch part {
    case .state:
      return [
        file("status.yaml", await routes.status()), file("members.yaml", await routes.members()),
        file("roles.yaml", routes.roles()), file("certificates.yaml", await routes.certificates()),
        file("services.yaml", await routes.services()), text("host.txt", Self.host),
      ]
    case .proxy:
      return [
        file("listeners.yaml", try await routes.listenerConfig()),
        file("routes.yaml", try await routes.routeConfig(showsValues: false)),
        file("clusters.yaml", try await routes.clusterConfig()), file("endpoints.yaml", try await routes.endpointConfig()),
      ]
    case .log:
      let requests = await node.proxy.pastRequests(PastRequestQuestion(isFailed: true, limit: PastRequestLimits.listedMax))
      return [text("log.txt", node.log.latest), file("failed-requests.yaml", requests.requests.map(Redaction.hidden))]
    case .metrics:
      return [text("metrics.txt", String(decoding: await MetricsPage(node: node).beginning(), as: UTF8.self))]
    case .configuration:
      return [
        DiagnosisPart.File(name: "objects.yaml", text: objects), file("history.yaml", routes.history()),
        text("cluster.json", Self.contents(of: node.file.path)),
      ]
    }
  }

  private static func contents(of path: String) -> String {
    (try? readFile(path, bytesMax: FileLimits.clusterFileBytesMax)).map { String(decoding: $0, as: UTF8.self) } ?? ""
  }

  private var objects: String {
    node.cluster.view.control.sortedObjects.compactMap { key, stored in
      guard let kind = ObjectKind(rawValue: key.kind), let yaml = ShownObject.yaml(canonical: stored.bytes, kind: kind),
        let document = YAMLParser.parse(yaml).documents.first
      else { return nil }
      return ObjectRedaction.hidden(document).yaml
    }.joined(separator: "---\n")
  }

  private func file(_ name: String, _ value: some Encodable) -> DiagnosisPart.File {
    guard let json = try? AdminRoutes.json(value).body else { return text(name, "") }
    let (documents, error) = YAMLParser.parse(json)
    guard let document = documents.first, error == nil else { return text(name, String(decoding: json, as: UTF8.self)) }
    return cut(name, Redaction.hidden(document).yaml)
  }

  private func text(_ name: String, _ text: String) -> DiagnosisPart.File {
    let file = cut(name, text)
    return DiagnosisPart.File(name: name, text: Redaction.hidden(file.text))
  }

  private func cut(_ name: String, _ text: String) -> DiagnosisPart.File {
    guard text.utf8.count > DiagnosisLimits.fileBytesMax else { return DiagnosisPart.File(name: name, text: text) }
    let end = text.utf8.index(text.startIndex, offsetBy: DiagnosisLimits.fileBytesMax)
    return DiagnosisPart.File(
      name: name, text: text[..<end] + "\n# cut after \(DiagnosisLimits.fileBytesMax) bytes\n")
  }

  /// The machine, as far as it matters to a node.
  private static var host: String {
    var names = utsname()
    uname(&names)
    let system = withUnsafeBytes(of: &names) { raw in
      raw.split(separator: 0).prefix(5).map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
    }
    var files = rlimit()
    getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
    var lines = [
      system, "processors \(sysconf(Int32(_SC_NPROCESSORS_ONLN)))", "open files \(files.rlim_cur) of \(files.rlim_max)",
    ]
    for path in ["/proc/self/status", "/proc/meminfo", "/proc/loadavg", "/proc/pressure/cpu", "/proc/pressure/memory"] {
      lines += ["", path, contents(of: path)]
    }
    return lines.joined(separator: "\n")
  }
}

/// Bounds of a report, which people attach to a mail or an issue.
enum DiagnosisLimits {
  /// Bytes of one file: six of them fit into a remote call (4 MiB), and text of that size is packed to a tenth.
  static let fileBytesMax = 600 << 10
  /// Time for one part of one node: a busy one writes some MB of text.
  static let partTimeout: Duration = .seconds(20)
}
