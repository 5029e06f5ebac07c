import Primitives

/// One rule over a whole configuration. Named as in Istio, so that people find it there.
public struct Analyzer: Sendable {
  public let name: String
  /// What it looks for.
  public let summary: String
  /// What it needs to say anything sensible.
  public let scope: Scope
  let run: @Sendable (AnalysisInput, inout AnalysisReport) -> Void

  public enum Scope: Sendable {
    case configuration
    /// All objects: beside only those that a change has to do with, it would miss the others.
    case everything
    /// The workloads too: without any it would report all that selects some.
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
      PolicyAnalysis.analyzers, AuthorizationAnalysis.analyzers, CertificateAnalysis.analyzers, AnnotationAnalysis.analyzers,
      DiscoveryAnalysis.analyzers, InjectionAnalysis.analyzers,
      WebhookAnalysis.analyzers, RateLimitAnalysis.analyzers, PatchAnalysis.analyzers, ExposureAnalysis.analyzers,
      GuardAnalysis.analyzers, [AuthorizerCycles.analyzer],
    ]
    return groups.flatMap { $0 }.sorted { $0.name < $1.name }
  }()

  /// Findings in the order of sources and objects, each once.
  public func findings(in input: AnalysisInput) -> [Finding] {
    var report = AnalysisReport()
    run(input, &report)
    return report.findings
  }
}

/// Collects what analyzers have to say.
struct AnalysisReport {
  private(set) var findings: [Finding] = []
  private var seen: Set<Finding> = []

  mutating func add(
    _ message: FindingCode, _ resource: AnalyzedResource, at path: FieldPath = .root, _ reason: @autoclosure () -> String,
    hint: String? = nil, severity: Finding.Severity? = nil
  ) {
    guard findings.count < ConfigLimits.analysisFindingsMax else { return }
    var reason = reason()
    if reason.utf8.count > ConfigLimits.reasonBytesMax {
      reason = String(decoding: reason.utf8.prefix(ConfigLimits.reasonBytesMax), as: UTF8.self) + "…"
    }
    let position = resource.root.node?.position(of: path)
    let finding = Finding(
      severity: severity ?? message.severity, code: message.rawValue, source: resource.source, position: position,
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
  /// What admission says, at the level that `analyze` gives it (Istio, `messages.yaml`).
  public var asAnalyzed: Finding {
    var finding = self
    if code == Code.ineffectiveMatch { finding.severity = .info }
    return finding
  }
}
