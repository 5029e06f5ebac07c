import Testing

/// The folders of `MeshActors` show its actors, and form no circle.
@Suite struct ActorFolderTests {
  /// A folder names only the types and functions of those before it.
  static let order =
    ["Shared", "CertificateAuthority", "Proxy", "Discovery", "Config"]
    + ["KeySets", "Credentials", "Diagnosis", "JoinSecret", "Reachability"]
    .map { "Services/\($0)" } + ["Wire"]

  private static let files = SourceTree.files.filter { $0.target == "MeshActors" }

  @Test func `no folder uses a later one`() throws {
    var homes: [Substring: Int] = [:]
    for file in Self.files {
      for name in Self.declarations(in: file) { homes[name] = try Self.rank(of: file) }
    }
    #expect(homes.count > 100)
    for file in Self.files {
      let rank = try Self.rank(of: file)
      #expect(Self.names(in: file).filter { homes[$0, default: 0] > rank } == [], "\(file.path)")
    }
  }

  @Test(arguments: ["Proxy", "Discovery", "CertificateAuthority", "Config"])
  func `a main actor lies at the top of its folder`(name: String) throws {
    let file = try #require(Self.files.first { $0.path == "Sources/MeshActors/\(name)/\(name)Actor.swift" })
    #expect(file.has("distributed actor \(name)Actor"))
  }

  @Test func `the publisher names none of its inputs and subscribers`() {
    let sources = SourceTree.files.filter { $0.path.hasPrefix("Sources/") }
    let features = sources.filter { $0.has(": SnapshotInput") || $0.has(", SnapshotSubscriber") }.flatMap(Self.declarations)
    #expect(features.count > 10)
    for file in Self.files where file.path.contains("/SnapshotPublisher") {
      #expect(Self.names(in: file).intersection(features) == [], "\(file.path)")
    }
  }

  private static func rank(of file: SourceFile) throws -> Int {
    try #require(order.firstIndex { file.path.hasPrefix("Sources/MeshActors/\($0)/") }, "\(file.path) lies in no listed folder")
  }

  private static func declarations(in file: SourceFile) -> [Substring] {
    let declaration = /(?:(?:public|package|final|distributed) )*(?:struct|class|enum|actor|protocol|typealias|func) (\w+)/
    return file.code.compactMap { $0.text.first == " " ? nil : $0.text.prefixMatch(of: declaration)?.output.1 }
  }

  /// The names that stand by themselves, and not behind a dot.
  private static func names(in file: SourceFile) -> Set<Substring> {
    let paths = file.code.flatMap { $0.text.split { !$0.isLetter && !$0.isNumber && $0 != "." } }
    return Set(paths.map { $0.prefix { $0 != "." } })
  }
}
