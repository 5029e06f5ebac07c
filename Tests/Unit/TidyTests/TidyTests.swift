import Testing

/// Rules of this code base that the compiler does not check. An exception names its file and its reason.
@Suite struct TidyTests {
  struct Ban: Sendable, CustomTestStringConvertible {
    let token: String
    let instead: String
    /// Targets it holds for; nil means all.
    var targets: Set<String>?
    /// File, or folder with a slash at its end → why it may.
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
        "Sources/Transport/Actors/DeadlineQueue.swift":
          "the sleeper outlives the call that made it; its owner keeps and cancels it",
        "Sources/Transport/Actors/InboundCall.swift": "a call from the wire has no task of ours to inherit from",
        "Sources/Transport/Actors/LifecycleWatch.swift": "a notice must not inherit the context of the call that caused it",
        "Sources/Transport/Actors/LinkExecutor.swift": "it stands in for a stopped loop, and ends with the jobs that wait",
        "Sources/Transport/Actors/Mailbox.swift": "a call from the wire has no task of ours to inherit from",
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
        "Sources/BookinfoDemo/BookinfoDemo.swift": "the demo application's own --help",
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
      targets: [
        "mesh-node", "Commands", "NodeSetup", "AdminProtocol", "Nodes", "Admin", "Controllers", "MeshActors", "Proxy",
        "Cluster", "Networking", "BookinfoDemo",
      ]),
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
        "Sources/Libraries/DataPlane/Proxy/ProxyRuntime.swift": "the bridge: control calls it, the workers never do"
      ]),
  ]

  @Test(arguments: bans) func noFileUses(ban: Ban) {
    let judged = SourceTree.files.filter { file in
      !file.path.hasPrefix("Tests/Unit/TidyTests/") && ban.targets?.contains(file.target) != false
        && !ban.exceptions.keys.contains(where: file.path.hasPrefix)
    }
    for file in judged where file.has(ban.token) {
      let lines = ban.holdsInComments ? file.lines.enumerated().map { ($0 + 1, $1) } : file.code
      for (number, text) in lines where text.contains(ban.token) {
        Issue.record("\(file.path):\(number): '\(ban.token)' is not used here; use \(ban.instead)")
      }
    }
    for path in ban.exceptions.keys.sorted() {
      let isNeeded = SourceTree.files.contains {
        $0.path.hasPrefix(path) && $0.has(ban.token) && $0.code.contains { $0.text.contains(ban.token) }
      }
      #expect(isNeeded, "\(path) no longer uses '\(ban.token)': remove its exception")
    }
  }

  // MARK: Imports

  /// Modules of this package, lowest first; each imports only what stands before it and is named for it.
  static let fences: [(target: String, mayImport: Set<String>)] = [
    ("Primitives", ["Synchronization"]),
    ("Problems", []),
    ("Protobuf", []),
    ("Telemetry", ["Primitives", "Protobuf"]),
    ("HTTPCodec", ["Primitives"]),
    ("HTTP2", ["Primitives", "HTTPCodec"]),
    ("Membership", ["Primitives"]),
    ("Consensus", ["Primitives"]),
    ("SnapshotModel", ["Primitives", "Telemetry", "CRE2", "Synchronization"]),
    ("MeshObjects", ["Primitives", "Telemetry", "SnapshotModel", "CYAML", "Synchronization"]),
    ("MeshCompiler", ["Primitives", "Telemetry", "SnapshotModel", "MeshObjects"]),
    ("ACME", ["Primitives"]),
    ("JOSE", ["Primitives", "COpenSSL"]),
    ("Traffic", ["Primitives", "Protobuf", "Telemetry", "HTTPCodec", "SnapshotModel", "JOSE", "Synchronization"]),
    ("Inspection", ["Primitives", "Problems", "Telemetry", "HTTPCodec", "SnapshotModel", "Traffic"]),
    ("Trials", ["Primitives", "Telemetry", "Consensus", "Inspection"]),
    ("Sites", ["Primitives", "SnapshotModel"]),
    ("WebAssembly", ["Glibc", "Synchronization", "Dispatch"]),
    ("Networking", ["Primitives", "CLinux", "COpenSSL", "Glibc", "Synchronization"]),
    ("Transport", ["Primitives", "Networking", "CLinux", "Glibc", "Synchronization", "Distributed", "FoundationEssentials"]),
    ("ActorCluster", ["Primitives", "Membership", "Networking", "Transport", "Dispatch", "Distributed"]),
    ("HTTPServer", ["Primitives", "Protobuf", "HTTPCodec", "HTTP2", "Networking", "CLinux", "Glibc", "Synchronization"]),
    ("Border", ["Primitives", "HTTPCodec", "HTTP2", "SnapshotModel", "Sites", "Networking", "Glibc"]),
    ("Capture", ["Primitives", "Networking", "CLinux", "Glibc"]),
    ("HTTPClient", ["Primitives", "HTTPCodec", "HTTP2", "Networking", "Synchronization"]),
    (
      "Cluster",
      [
        "Primitives", "Membership", "Consensus", "Networking", "Transport", "ActorCluster", "CSQLite", "Glibc",
        "Synchronization", "Dispatch",
      ]
    ),
    (
      "Proxy",
      [
        "Primitives", "Protobuf", "Telemetry", "HTTPCodec", "HTTP2", "SnapshotModel", "JOSE", "Traffic", "Networking", "CLinux",
        "CAres", "CLua", "WebAssembly", "Glibc", "Synchronization",
      ]
    ),
    (
      "AdminProtocol",
      [
        "Primitives", "Problems", "Telemetry", "Membership", "Consensus", "SnapshotModel", "MeshObjects", "Traffic",
        "Inspection", "Networking", "Capture", "Cluster", "Trials", "FoundationEssentials",
      ]
    ),
    (
      "NodeSetup",
      [
        "Primitives", "Membership", "Consensus", "SnapshotModel", "MeshObjects", "Networking", "Transport", "Cluster", "Sites",
        "CLinux", "COpenSSL", "CSQLite", "AdminProtocol", "Glibc", "FoundationEssentials",
      ]
    ),
    (
      "Commands",
      [
        "Primitives", "Problems", "HTTPCodec", "SnapshotModel", "MeshObjects", "Networking", "Capture", "Cluster", "Sites",
        "CLinux", "AdminProtocol", "NodeSetup", "BookinfoConfiguration", "Glibc", "Synchronization", "FoundationEssentials",
      ]
    ),
    (
      "MeshActors",
      [
        "Primitives", "Protobuf", "Telemetry", "HTTPCodec", "Membership", "Consensus", "SnapshotModel", "MeshObjects",
        "MeshCompiler", "JOSE", "Traffic", "Inspection", "Networking", "Transport", "HTTPServer", "HTTPClient", "Cluster",
        "Proxy", "CLinux", "Distributed", "Glibc", "Synchronization", "Capture", "WebAssembly", "Dispatch", "Trials", "ACME",
        "Sites", "Border", "Problems",
      ]
    ),
    (
      "Controllers",
      [
        "Primitives", "Problems", "Telemetry", "HTTPCodec", "Membership", "Consensus", "SnapshotModel", "MeshObjects",
        "MeshCompiler",
        "JOSE", "Traffic", "Inspection", "Networking", "Transport", "HTTPClient", "Cluster", "Proxy", "CLinux", "Trials",
        "ACME", "WebAssembly", "Sites", "Border", "MeshActors", "Distributed", "Glibc", "Synchronization", "Dispatch",
      ]
    ),
    (
      "EnvoyAPI",
      [
        "Primitives", "Protobuf", "Telemetry", "SnapshotModel", "JOSE", "Traffic", "Inspection", "Networking", "HTTPServer",
        "Cluster", "MeshActors", "Glibc", "AdminProtocol",
      ]
    ),
    ("Dashboard", ["CDashboard"]),
    (
      "KubernetesAPI",
      [
        "Primitives", "Protobuf", "HTTPCodec", "Membership", "Consensus", "SnapshotModel", "MeshObjects",
        "MeshCompiler", "Networking", "Transport", "Cluster", "MeshActors", "Glibc",
      ]
    ),
    (
      "Admin",
      [
        "Primitives", "Telemetry", "HTTPCodec", "Membership", "Consensus", "SnapshotModel", "MeshObjects", "MeshCompiler",
        "Traffic", "Inspection", "Networking", "Transport", "HTTPServer", "Capture", "Cluster", "Proxy", "MeshActors",
        "EnvoyAPI", "KubernetesAPI", "Dashboard", "Glibc", "Synchronization", "FoundationEssentials", "Trials", "Sites",
        "Problems", "Controllers", "HTTPClient", "Dispatch", "AdminProtocol", "NodeSetup",
      ]
    ),
    (
      "Nodes",
      [
        "KubernetesAPI", "Primitives", "Telemetry", "HTTPCodec", "Membership", "Consensus", "SnapshotModel", "MeshObjects",
        "MeshCompiler", "Networking", "Transport", "HTTPServer", "HTTPClient", "Cluster", "EnvoyAPI", "Proxy", "MeshActors",
        "CLinux", "Glibc", "Synchronization", "FoundationEssentials", "Admin", "Trials", "Inspection",
        "Problems", "Controllers", "Dispatch", "AdminProtocol", "NodeSetup",
      ]
    ),
    (
      "mesh-node",
      [
        "Primitives", "MeshObjects", "Networking", "Cluster", "AdminProtocol", "NodeSetup", "Commands", "MeshActors",
        "EnvoyAPI", "Admin", "Nodes", "Glibc", "Dispatch",
      ]
    ),
    (
      "BookinfoDemo",
      ["Primitives", "HTTPCodec", "CLinux", "COpenSSL", "Dispatch", "Glibc", "Synchronization", "FoundationEssentials"]
    ),
    ("Simulation", ["Primitives", "Membership", "Consensus", "Telemetry", "Inspection", "Trials"]),
    ("Simulate", ["Primitives", "Simulation", "Networking", "Transport", "Glibc", "Dispatch"]),
    (
      "FuzzTargets",
      [
        "Primitives", "Protobuf", "Telemetry", "HTTPCodec", "HTTP2", "Membership", "Consensus", "SnapshotModel", "MeshObjects",
        "MeshCompiler", "JOSE", "Traffic", "WebAssembly", "Inspection", "Networking", "Transport", "HTTPClient", "Cluster",
        "Proxy", "MeshActors", "EnvoyAPI", "KubernetesAPI", "Admin", "Glibc", "Synchronization",
        "FoundationEssentials", "TestSupport", "Dispatch", "Capture", "Trials", "ACME", "Sites", "Controllers", "Problems",
        "CNGHTTP2", "ActorCluster", "AdminProtocol", "NodeSetup",
      ]
    ),
    ("Runner", ["FuzzTargets", "Glibc"]),
    ("Load", ["Primitives", "HTTPCodec", "HTTP2", "Networking", "CLinux", "Glibc"]),
    ("BenchActors", ["Primitives", "Transport", "Distributed", "Glibc", "Synchronization"]),
    ("BenchCompile", ["Primitives", "SnapshotModel", "MeshObjects", "MeshCompiler", "Proxy", "Glibc"]),
    ("TestSupport", ["Dispatch", "Glibc", "FoundationEssentials", "Synchronization"]),
    ("ClusterExample", ["ActorCluster", "Distributed", "Glibc", "Transport"]),
    ("CounterExample", ["Distributed", "Transport"]),
    ("LibraryExample", ["Distributed", "Transport"]),
    ("Rolling", ["TestSupport", "Glibc", "Synchronization"]),
  ]

  @Test(arguments: fences.map(\.target)) func importsOnlyWhatStandsBelow(target: String) throws {
    let allowed = try #require(Self.fences.first { $0.target == target }).mayImport
    let files = SourceTree.files.filter { $0.target == target }
    #expect(!files.isEmpty, "no file of \(target) was found")
    for file in files {
      for line in file.imports where !allowed.contains(line.module) {
        Issue.record("\(file.path):\(line.number): \(target) does not import \(line.module); see ARCHITECTURE.md, Targets")
      }
    }
  }

  /// The folders of `Sources`, lowest first.
  static let layers = [
    "Libraries/Base", "Transport", "Libraries/Cluster", "Libraries/Configuration", "Libraries/DataPlane", "Libraries/Features",
    "Libraries/Operation", "MeshActors", "Libraries/Management", "Nodes", "mesh-node", "BookinfoDemo",
  ]

  @Test func `no layer imports one above it`() throws {
    let sources = SourceTree.files.filter { $0.path.hasPrefix("Sources/") }
    var heights: [String: Int] = [:]
    for file in sources {
      let height = Self.layers.firstIndex { file.path.hasPrefix("Sources/\($0)/") }
      heights[file.target] = try #require(height, "\(file.path) lies in no layer") as Int
    }
    for (target, mayImport) in Self.fences {
      guard let height = heights[target] else { continue }
      #expect(mayImport.filter { heights[$0, default: 0] > height } == [], "\(target)")
    }
  }

  @Test func everyTargetHasAFence() {
    let fenced = Set(Self.fences.map(\.target))
    let unfenced = Set(SourceTree.files.map(\.target)).filter { !$0.hasSuffix("Tests") && !fenced.contains($0) }
    #expect(unfenced.isEmpty, "add a line to the fences for \(unfenced.sorted())")
  }

  @Test func noFileImportsWholeFoundation() {
    for file in SourceTree.files where file.has("Foundation") {
      for line in file.imports where line.module == "Foundation" {
        Issue.record("\(file.path):\(line.number): import FoundationEssentials, which needs no ICU and links statically")
      }
    }
  }

  @Test func `a file that sorts sees the shared sort`() {
    let targets = Set(Self.fences.filter { $0.mayImport.contains("Primitives") }.map(\.target))
    for file in SourceTree.files where file.path.hasPrefix("Sources/") && targets.contains(file.target) {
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
