import Primitives

/// One check over the whole configuration. It has the same name as the corresponding Istio analyzer.
public struct Analyzer: Sendable {
  public let name: String
  /// A short description of what the analyzer checks.
  public let summary: String
  /// The input that the analyzer needs for meaningful results.
  public let scope: Scope
  let run: @Sendable (AnalysisInput, inout AnalysisReport) -> Void

  public enum Scope: Sendable {
    case configuration
    /// Needs all objects. Given only those related to a change, it would report the others as missing.
    case everything
    /// Like `everything`, but reports only what no other analyzer has reported.
    case rest
    /// Also needs the workloads. Without any, it would report every object that selects workloads.
    case workloads
    /// Kubernetes' own machinery: injection, webhooks, Deployments.
    case kubernetes
  }

  typealias Rule = @Sendable (AnalysisInput, inout AnalysisReport) -> Void

  init(_ name: String, _ summary: String, _ scope: Scope, _ run: @escaping Rule) {
    self.name = name
    self.summary = summary
    self.scope = scope
    self.run = run
  }

  init(_ name: String, _ summary: String, _ run: @escaping Rule) { self.init(name, summary, .configuration, run) }

  /// Every analyzer, by name.
  public static let all: [Analyzer] = {
    let groups: [[Analyzer]] = [
      GatewayAnalysis.analyzers, VirtualServiceAnalysis.analyzers, DestinationAnalysis.analyzers, ServiceAnalysis.analyzers,
      PolicyAnalysis.analyzers, AuthorizationAnalysis.analyzers, [CertificateAnalysis.analyzer], AnnotationAnalysis.analyzers,
      DiscoveryAnalysis.analyzers, InjectionAnalysis.analyzers,
      WebhookAnalysis.analyzers, RateLimitAnalysis.analyzers, PatchAnalysis.analyzers, ExposureAnalysis.analyzers,
      GuardAnalysis.analyzers, ReferenceAnalysis.analyzers, [AuthorizerCycles.analyzer],
    ]
    return groups.flatMap { $0 }.sorted { $0.name < $1.name }
  }()

  /// Runs the analysis, and returns deduplicated findings in source and object order.
  public func findings(in input: AnalysisInput) -> [Finding] {
    var report = AnalysisReport()
    run(input, &report)
    return report.findings
  }
}

extension [Finding] {
  /// Returns the findings that do not duplicate a known one. An unknown host gets no further findings.
  public func beyond(_ known: [Finding]) -> [Finding] {
    guard !isEmpty else { return [] }
    let knownByObject: [String: KnownFindings] = Dictionary(grouping: known, by: \.label).mapValues(KnownFindings.init)
    return filter { knownByObject[$0.label]?.has($0) != true }
  }
}

/// The findings about one object. There can be one for each item of a list, so they are not compared in pairs.
private struct KnownFindings {
  /// These pairs of codes count as duplicates, because one mistake can be reported under either.
  private static let alike: [String: String] = [
    Code.noVerificationAtPort: Code.noVerificationAtDestination, Code.negativeCondition: Code.referenceNotFound,
  ]

  /// The sorted paths of each code.
  private let paths: [String: [String]]
  /// A finding about a `host` covers the fields beside it, such as the port and the subset.
  private let besideHosts: Set<FieldPath>

  init(_ findings: [Finding]) {
    paths = Dictionary(grouping: findings, by: Self.code).mapValues { $0.map(\.path.description).sorted() }
    besideHosts = Set(findings.filter { $0.path.name == "host" }.map(\.path.enclosing))
  }

  func has(_ finding: Finding) -> Bool {
    if besideHosts.contains(finding.path.enclosing) { return true }
    let path: String = finding.path.description
    let candidates: [String] = paths[Self.code(finding)] ?? []
    return candidates.dropFirst(candidates.partitionPoint { $0 < path }).first?.hasPrefix(path) == true
  }

  private static func code(_ finding: Finding) -> String { alike[finding.code] ?? finding.code }
}

/// Collects what analyzers have to say.
struct AnalysisReport {
  private(set) var findings: [Finding] = []
  private var seen: Set<Finding> = []

  mutating func add(
    _ message: String, _ resource: AnalyzedResource, at path: FieldPath = .root, _ reason: @autoclosure () -> String,
    hint: String? = nil, severity: Finding.Severity? = nil
  ) {
    guard findings.count < ConfigLimits.analysisFindingsMax else { return }
    var reason = reason()
    if reason.utf8.count > ConfigLimits.reasonBytesMax {
      reason = String(decoding: reason.utf8.prefix(ConfigLimits.reasonBytesMax), as: UTF8.self) + "…"
    }
    let position = resource.root.node?.position(of: path)
    let finding = Finding(
      severity: severity ?? Code.severity(of: message), code: message, source: resource.source, position: position,
      object: resource.label,
      path: path, reason: reason, hint: hint)
    add(finding)
  }

  mutating func add(_ problem: UnresolvedReference, of resource: AnalyzedResource, as severity: Finding.Severity? = nil) {
    add(problem.code, resource, at: problem.path, problem.reason, hint: problem.hint, severity: severity)
  }

  mutating func add(_ finding: Finding) {
    if findings.count < ConfigLimits.analysisFindingsMax, seen.insert(finding).inserted { findings.append(finding) }
  }
}

extension Finding {
  /// The object as analyzers name it, without the group of its kind.
  public var label: String { String(object.prefix { $0 != " " && $0 != "." } + object.drop { $0 != " " }) }

  /// This admission finding with the severity that `analyze` gives it (Istio, `messages.yaml`).
  public var asAnalyzed: Finding {
    var finding = self
    if code == Code.ineffectiveMatch { finding.severity = .info }
    return finding
  }
}
