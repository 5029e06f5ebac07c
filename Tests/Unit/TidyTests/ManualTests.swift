import FoundationEssentials
import TestSupport
import Testing

/// Holds the source and the reference pages to each other.
@Suite struct ManualTests {
  private static func page(_ name: String) throws -> String {
    let path = Repository.path("docs/reference/\(name)")
    return String(decoding: try #require(FileManager.default.contents(atPath: path)), as: UTF8.self)
  }

  /// What `pattern` captures in the program's files under a path.
  private static func captures(_ pattern: Regex<(Substring, Substring)>, in folder: String) -> Set<String> {
    let files = SourceTree.files.filter { $0.path.hasPrefix(folder) }
    return Set(files.flatMap { $0.lines.joined(separator: "\n").matches(of: pattern).map { String($0.output.1) } })
  }

  @Test func `hints spell each command as the table of commands does`() throws {
    let paths = try Self.page("commands.md").matches(of: #/\n\| `([a-z][a-z -]+)` \|/#).map {
      $0.output.1.split(separator: " ")
    }
    let moved = Set(paths.compactMap(\.last)).subtracting(paths.compactMap(\.first))
    let former = moved.union(["workloads", "certs", "sites", "keep-certificate"])
    #expect(former.contains("forget"))
    for file in SourceTree.files where file.path.hasPrefix("Sources/") && file.has("mesh-node ") {
      // Files that earlier releases wrote are recognised by their first line.
      for line in file.lines where line.contains("mesh-node ") && !line.contains("// ") && !line.contains("Written by") {
        for match in line.matches(of: #/mesh-node ([a-z-]+)/#) where former.contains(match.output.1) {
          Issue.record("\(file.path): '\(match.output.0)' is a former spelling")
        }
      }
    }
  }

  @Test func `keys of the cluster file are those that the program reads`() throws {
    let page = try Self.page("cluster-file.md")
    let read = #/object\.(?:optional)?(?:[lL]abel|[sS]trings?|StringMap|[bB]ool|[nN]umber|[oO]bject|[lL]ist)\("([A-Za-z]+)"/#
    let keys = Self.captures(read, in: "Sources/Libraries/Operation/NodeSetup/")
    #expect(keys.count > 20)
    let rows = page.split(separator: "\n").filter { $0.hasPrefix("| `") }
    let named = Set(rows.compactMap { $0.firstMatch(of: #/^\| `([A-Za-z]+)`/#).map { String($0.output.1) } })
    #expect(keys.subtracting(named).sorted() == [], "keys that docs/reference/cluster-file.md does not describe")
    #expect(
      named.subtracting(keys).sorted() == [], "keys that docs/reference/cluster-file.md describes and the program does not read"
    )
  }
}
