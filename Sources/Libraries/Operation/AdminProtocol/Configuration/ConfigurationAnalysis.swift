import MeshObjects
import Networking
import Primitives

/// Finds the mistakes in files and in the live configuration, for `analyze`, `top` and the dashboard.
public struct ConfigurationAnalysis {
  private var input: AnalysisInput
  /// The findings from admission checks and from the node.
  private var admissionFindings: [Finding] = []
  private var compilerFindings: [Finding] = []

  /// - Parameters:
  ///   - stored: the objects of `live`.
  ///   - files: the files to analyze. Their objects replace stored objects of the same names.
  ///   - now: seconds since 1970.
  public init(
    live: LiveConfiguration?, stored: [ConfigSource], files: [ConfigSource] = [], in namespace: String = "default", now: Int64
  ) {
    input = AnalysisInput(domain: live?.domain ?? "cluster.local") { Certificate.problem(ofChain: $0, now: now) }
    let changes = ChangeSet(files, defaultNamespace: namespace)
    var storedObjects: [MeshObject] = []
    if let live {
      input.nodesOpenPorts = true
      input.guardFacts = live.guardFacts
      input.isolatesTenants = live.isolatesTenants
      input.use(credentialProblems: live.credentialProblems)
      for source in [ConfigSource(name: "", text: live.registry)] + stored { input.add(source) }
      let replaced = Set(changes.objects.map(\.key.description))
      let present = ChangeSet(stored, areStored: true)
      storedObjects = present.objects
      admissionFindings = (present.findings + live.teamFindings).filter { !replaced.contains($0.object) }
      // Use the compiler's findings only without files, since the files may fix them.
      if files.isEmpty { compilerFindings = live.compilerFindings }
    } else {
      input.addDefaultIngressGateway()
    }
    admissionFindings += changes.findings(over: storedObjects)
    for file in files { input.add(file, namespace: namespace) }
    input.addWorkloadsOfDeployments()
    input.buildIndex()
  }

  /// - Parameters:
  ///   - names: the only analyzers to run. If empty, every analyzer runs whose scope applies to the input.
  ///   - others: findings about the hosts, which are added to the result if `names` is empty.
  public func findings(of names: Set<String> = [], withKubernetes: Bool = false, besides others: [Finding] = []) -> [Finding] {
    var input = input
    input.isForIstio = withKubernetes || !names.isEmpty
    func run(where isWanted: (Analyzer) -> Bool) -> [Finding] {
      Analyzer.all.filter(isWanted).flatMap { $0.findings(in: input) }
    }
    var found = run { names.contains($0.name) }
    if names.isEmpty {
      let hasWorkloads = input.hasWorkloads
      found = admissionFindings + others
      found += run { analyzer in
        switch analyzer.scope {
        case .workloads: hasWorkloads
        case .kubernetes: withKubernetes
        default: analyzer.scope != .rest
        }
      }
      // The last two sources only fill gaps: `beyond` drops what has been found already.
      found += run { $0.scope == .rest }.beyond(found)
      found += compilerFindings.beyond(found)
    }
    return found.map(\.asAnalyzed).filter { !input.suppresses($0) }.removingRepeats()
  }
}
