import Testing

/// Rules of this code base that the compiler does not check. An exception names its file and its reason.
@Suite struct TidyTests {
  struct Ban: Sendable, CustomTestStringConvertible {
    let token: String
    let instead: String
    /// Targets it holds for; nil means all.
    var targets: Set<String>?
    /// A file's name or path, or a folder with a slash at its end → why it may.
    var exceptions: [String: String] = [:]
    /// Comments are judged too.
    var holdsInComments = false
    var testDescription: String { token }
  }

  static let pureTargets: Set<String> = [
    "Primitives", "Telemetry", "HTTPCodec", "HTTP2", "Membership", "Consensus", "SnapshotModel", "MeshObjects", "MeshCompiler",
    "Traffic", "Inspection", "Trials", "Simulation", "ACME", "Sites", "Problems",
  ]

  static let bans: [Ban] = [
    Ban(
      token: "Task.detached", instead: "a Task that its owner keeps and cancels",
      exceptions: [
        "DeadlineQueue.swift": "the sleeper outlives the call that made it; its owner keeps and cancels it",
        "InboundCall.swift": "a call from the wire has no task of ours to inherit from",
        "LifecycleWatch.swift": "a notice must not inherit the context of the call that caused it",
        "LinkExecutor.swift": "it stands in for a stopped loop, and ends with the jobs that wait",
        "Mailbox.swift": "a call from the wire has no task of ours to inherit from",
      ]),
    Ban(token: "TaskGroup(of: (", instead: "askAll or TaskResult: release builds miscompile task groups of tuples"),
    Ban(token: "addTask { (", instead: "askAll or TaskResult: release builds miscompile task groups of tuples"),
    Ban(token: "try!", instead: "try, or a value that cannot fail"),
    Ban(token: "as!", instead: "as? with an error"),
    Ban(
      token: "fatalError(", instead: "an error, or preconditionFailure with the broken rule in words",
      exceptions: [
        "Tests/Fuzz/": "a broken promise has to end the fuzzer, with its words in a release build as well",
        "Tests/Unit/ProxyTests/Fixtures/TestMesh.swift": "a fixture whose constants are wrong cannot go on",
        "Tests/Unit/TransportTests/Links/LinkNetworkTests.swift": "a fixture whose constants are wrong cannot go on",
      ]),
    Ban(
      token: " print(", instead: "Terminal in the command line, NodeLog in a node",
      exceptions: [
        "BookinfoDemo.swift": "the demo application's own --help",
        "Tests/Benchmarks/BenchActors/": "a program of its own, which prints what it measured",
        "Tests/Benchmarks/BenchCompile/": "a program of its own, which prints what it measured",
        "Tests/Processes/ClusterExample/": "a program of its own, which prints what it sees",
        "Tests/Processes/CounterExample/": "a program of its own, which prints its result",
        "Tests/Processes/LibraryExample/": "a program of its own, which prints its results",
        "Tests/Processes/ConformanceTests/": "numbers seen, for the reader of the run",
        "Tests/Unit/TelemetryTests/Metrics/RequestMetricsTests.swift": "times that are measured, for the reader of the run",
        "Tests/Unit/MeshObjectsTests/ConformanceTests.swift": "counts of a corpus, for the reader of the run",
        "Tests/Unit/MeshCompilerTests/GatewayAPI/GatewayStatusConformanceTests.swift":
          "counts of a corpus, for the reader of the run",
        "Tests/Unit/TrafficTests/Authorization/AuthorizationConformanceTests.swift":
          "counts of a corpus, for the reader of the run",
        "Tests/Unit/TrafficTests/Authorization/TokenConformanceTests.swift": "counts of a corpus, for the reader of the run",
        "Tests/Unit/MeshCompilerTests/ScaleTests.swift": "a measured time, for the reader of the run",
        "Tests/Simulation/Simulate/": "a program of its own, which prints what it found",
      ]),
    Ban(
      token: " exit(", instead: "cl_end_process: the clean-up of libraries would free what other threads still use",
      targets: Set(SourceTree.sources.map(\.target))),
    Ban(token: "TODO", instead: "the work itself", holdsInComments: true),
    Ban(token: "FIXME", instead: "the work itself", holdsInComments: true),
    Ban(token: "UInt8(bitPattern: $0)", instead: "truncatingIfNeeded, since CChar is unsigned on arm64"),
    Ban(
      token: "usleep(", instead: "a condition that is awaited",
      exceptions: [
        "Tests/Processes/ConformanceTests/": "the pause between two polls of a condition, on a blocking thread",
        "Tests/Unit/ProxyTests/TCP/ProtocolDetectionTests.swift": "a client's silence, longer at each try, is what is tested",
      ]),
    Ban(token: "SystemRandomNumberGenerator", instead: "a SeededGenerator that is passed in", targets: pureTargets),
    Ban(token: ".random(", instead: "a SeededGenerator that is passed in", targets: pureTargets),
    Ban(token: ".shuffle()", instead: "SeededGenerator.shuffle", targets: pureTargets),
    Ban(token: ".shuffled()", instead: "SeededGenerator.shuffle", targets: pureTargets),
    Ban(token: ".randomElement()", instead: "SeededGenerator.index(below:)", targets: pureTargets),
    Ban(token: "Date()", instead: "an Instant or a wall time that is passed in", targets: pureTargets),
    Ban(token: "ContinuousClock", instead: "an Instant that is passed in", targets: pureTargets),
    Ban(token: "Task {", instead: "an effect that the driver carries out", targets: pureTargets),
    Ban(token: "await ", instead: "an effect that the driver carries out", targets: pureTargets),
    Ban(
      token: "await ", instead: "a value of the snapshot: a request never waits for an actor", targets: ["Proxy"],
      exceptions: [
        "ProxyRuntime.swift": "the bridge: control calls it, the workers never do"
      ]),
  ]

  @Test(arguments: bans) func noFileUses(ban: Ban) {
    let judged = SourceTree.files.filter { file in
      !file.path.hasPrefix("Tests/Unit/TidyTests/") && ban.targets?.contains(file.target) != false
        && !ban.exceptions.keys.contains(where: file.matches)
    }
    for file in judged where file.has(ban.token) {
      let lines = ban.holdsInComments ? file.lines.enumerated().map { ($0 + 1, $1) } : file.code
      for (number, text) in lines where text.contains(ban.token) {
        Issue.record("\(file.path):\(number): '\(ban.token)' is not used here; use \(ban.instead)")
      }
    }
    for path in ban.exceptions.keys.sorted() {
      let isNeeded = SourceTree.files.contains {
        $0.matches(path) && $0.has(ban.token) && $0.code.contains { $0.text.contains(ban.token) }
      }
      #expect(isNeeded, "\(path) no longer uses '\(ban.token)': remove its exception")
    }
  }

  // MARK: Imports

  /// The modules of the toolchain that the package uses.
  static let systemModules: Set<String> = ["Dispatch", "Distributed", "FoundationEssentials", "Glibc", "Synchronization"]

  /// The layers below `Operation` hold the pure targets and the request path. There, a target imports only these system modules.
  static let systemModulesOfLowTargets: [String: Set<String>] = [
    "Primitives": ["Synchronization"],
    "WebAssembly": ["Dispatch", "Glibc", "Synchronization"],
    "Networking": ["Glibc", "Synchronization"],
    "HTTPServer": ["Glibc", "Synchronization"],
    "HTTPClient": ["Synchronization"],
    "Transport": ["Distributed", "FoundationEssentials", "Glibc", "Synchronization"],
    "ActorCluster": ["Dispatch", "Distributed"],
    "Cluster": ["Dispatch", "Glibc", "Synchronization"],
    "SnapshotModel": ["Synchronization"],
    "MeshObjects": ["Synchronization"],
    "Traffic": ["Synchronization"],
    "Capture": ["Glibc"],
    "Proxy": ["Glibc", "Synchronization"],
    "Border": ["Glibc"],
  ]

  /// The compiler also accepts the import of a module that merely happens to be built already.
  @Test func `a target imports only its dependencies and its system modules`() throws {
    let manifest = try Manifest.read()
    let operation = try #require(Self.layers.firstIndex(of: "Libraries/Operation"))
    for file in SourceTree.files where !file.target.hasSuffix("Tests") {
      // An integration test builds this example as a package of its own.
      let declared = file.target == "LibraryExample" ? ["Transport"] : manifest.dependencies(of: file)
      let dependencies = try #require(declared, "\(file.path) lies in no target")
      let isLow = Self.height(of: file).map { $0 < operation } ?? Self.pureTargets.contains(file.target)
      let system = isLow ? Self.systemModulesOfLowTargets[file.target, default: []] : Self.systemModules
      for line in file.imports where !dependencies.contains(line.module) && !system.contains(line.module) {
        Issue.record("\(file.path):\(line.number): \(file.target) does not depend on \(line.module); see Package.swift")
      }
    }
  }

  /// The layers would allow these imports, but ARCHITECTURE.md promises that they do not exist.
  static let separations: [(targets: Set<String>, neverImport: Set<String>)] = [
    (pureTargets, ["CLinux", "Networking", "HTTPClient", "HTTPServer", "Transport", "ActorCluster", "Cluster", "Proxy"]),
    (["Proxy", "Border"], ["Transport", "ActorCluster", "Cluster"]),
    (["AdminProtocol", "NodeSetup", "Commands"], ["Proxy"]),
  ]

  @Test func `targets that are kept apart do not import each other`() {
    for (targets, neverImport) in Self.separations {
      for file in SourceTree.files where targets.contains(file.target) {
        #expect(neverImport.intersection(file.imports.map(\.module)) == [], "\(file.path)")
      }
    }
  }

  /// The folders of `Sources`, lowest first.
  static let layers = [
    "Libraries/Base", "Transport", "Libraries/Cluster", "Libraries/Configuration", "Libraries/DataPlane", "Libraries/Features",
    "Libraries/Operation", "MeshActors", "Libraries/Management", "Nodes", "mesh-node", "BookinfoDemo",
  ]

  private static func height(of file: SourceFile) -> Int? { layers.firstIndex { file.path.hasPrefix("Sources/\($0)/") } }

  @Test func `no layer imports one above it`() throws {
    var heights: [String: Int] = [:]
    for file in SourceTree.sources {
      heights[file.target] = try #require(Self.height(of: file), "\(file.path) lies in no layer") as Int
    }
    for file in SourceTree.sources {
      let height = heights[file.target, default: 0]
      #expect(file.imports.map(\.module).filter { heights[$0, default: 0] > height } == [], "\(file.path)")
    }
  }

  @Test func noFileImportsWholeFoundation() {
    for file in SourceTree.files where file.has("Foundation") {
      for line in file.imports where line.module == "Foundation" {
        Issue.record("\(file.path):\(line.number): import FoundationEssentials, which needs no ICU and links statically")
      }
    }
  }

  @Test func `a file that sorts sees the shared sort`() {
    let targets = Set(SourceTree.sources.filter { $0.has("import Primitives") }.map(\.target))
    for file in SourceTree.sources where targets.contains(file.target) {
      guard [".sort(", ".sort {", ".sorted(", ".sorted {"].contains(where: file.has) else { continue }
      #expect(file.has("import Primitives"), "without it, the optimiser makes a copy of the standard library's sort")
    }
  }

  // MARK: The reader itself

  @Test(arguments: [
    ("let a = 1 // try! this", "let a = 1 "), (#"say("try! // this") + x"#, #"say("") + x"#),
    (#"a("\"try!") as! B"#, #"a("") as! B"#), ("/// print(", ""),
    (#"say("a \(b(c)) d \(e["f"]) try!", g)"#, #"say("(b(c))(e[""])", g)"#),
    ("a(\"\"\"\n  try! \\(b) \"c\"\n  \"\"\", d)", "a(\"\n(b)\n\", d)"),
    (##"a(#"try! \(b) \#(c) " d"#)"##, ##"a(#"(c)")"##),
  ])
  func `only code is judged, and what is interpolated is code`(source: String, code: String) {
    #expect(CodeScanner.lines(of: Array(source.utf8)).joined(separator: "\n") == code)
  }
}
