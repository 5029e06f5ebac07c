import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Glibc
import HTTPCodec
import MeshActors
import MeshObjects
import Primitives
import Proxy
import Traffic
import Transport

/// One node's share of the report of `diagnose`, in parts that each fit into one remote call.
public struct NodeReport {
  enum Part: String, CaseIterable {
    /// The state of the node itself.
    case state
    /// The proxy's configuration tables.
    case proxy
    case log
    case metrics
    /// The mesh configuration, which is the same on all nodes.
    case configuration
  }

  let node: NodeServices

  /// - Parameter name: the raw value of a `Part`. A newer node may ask for a part that this version does not have.
  public func files(ofPart name: String) async throws -> [DiagnosisPart.File] {
    guard let part = Part(rawValue: name) else {
      throw AdminFailure(code: .notFound, message: "this version has no part '\(name)'")
    }
    switch part {
    case .state:
      let cluster = node.clusterStatus
      return [
        file("status.yaml", await cluster.status()), file("members.yaml", await cluster.members()),
        file("roles.yaml", await node.roleDirectory.roles(withMoves: false)),
        file("actors.yaml", await node.actorDirectory.own()), file("certificates.yaml", await cluster.certificates()),
        file("services.yaml", await node.serviceDirectory.services()), text("host.txt", Self.host),
      ]
    case .proxy:
      let dump = node.proxyConfigDump
      return [
        file("listeners.yaml", try await dump.listenerConfig()),
        file("routes.yaml", try await dump.routeConfig(showsValues: false)),
        file("clusters.yaml", try await dump.clusterConfig()), file("endpoints.yaml", try await dump.endpointConfig()),
      ]
    case .log:
      let requests = await node.proxy.pastRequests(PastRequestQuestion(isFailed: true, limit: PastRequestLimits.listedMax))
      return [text("log.txt", node.control.recentLog), file("failed-requests.yaml", requests.requests.map(Redaction.hidden))]
    case .metrics:
      return [text("metrics.txt", String(decoding: await node.control.metricsText(), as: UTF8.self))]
    case .configuration:
      return [
        DiagnosisPart.File(name: "objects.yaml", text: objects),
        file("history.yaml", node.configurationReader.history()),
        text("cluster.json", Self.contents(of: node.settings.clusterFilePath)),
      ]
    }
  }

  /// Returns one part of a node's report.
  ///
  /// - Parameter query: `part` names the part, and `node` the node. The defaults are `state` and this node.
  func diagnosis(_ query: QueryParameters) async throws -> DiagnosisAnswer {
    let part = query["part"] ?? NodeReport.Part.state.rawValue
    guard let name = query["node"], name != node.name.string else {
      return DiagnosisAnswer(try await files(ofPart: part))
    }
    guard let other = try? NodeName(name), node.cluster.view.member(other) != nil else {
      throw AdminFailure(code: .notFound, message: "there is no node '\(name)'; see: mesh-node members")
    }
    if let refusal = node.cluster.refusalToAsk(other) { throw refusal }
    let answer = try await RemoteCall.with(timeout: DiagnosisLimits.partTimeout) {
      try await DiagnosisActor.on(other, using: node.system).part(part)
    }
    return DiagnosisAnswer(answer.files)
  }

  private static func contents(of path: String) -> String {
    (try? readFile(path, bytesMax: DiagnosisLimits.readBytesMax)).map { String(decoding: $0, as: UTF8.self) } ?? ""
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
    guard let json = try? HTTPResponse(json: value).body else { return text(name, "") }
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

  /// Describes the properties of the host that affect a node.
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

extension DiagnosisAnswer {
  fileprivate init(_ files: [DiagnosisPart.File]) {
    self.init(files: files.map { File(name: $0.name, text: $0.text) })
  }
}

/// Bounds of a report, which people attach to a mail or an issue.
enum DiagnosisLimits {
  /// The size limit per file. Six fit into a remote call (4 MiB), and such text compresses to a tenth.
  static let fileBytesMax = 600 << 10
  /// Bytes that are read of the cluster file, or of a file in /proc.
  static let readBytesMax = 1 << 20
  /// The timeout for fetching one part of a node's report. A busy node generates several MB of text.
  static let partTimeout: Duration = .seconds(20)
}
