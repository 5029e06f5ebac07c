import FoundationEssentials
import TestSupport
import Testing

/// The page of the cluster file names every key that the program knows, and no others.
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

  @Test func `keys of the cluster file are those that the program reads`() throws {
    let page = try Self.page("cluster-file.md")
    let read = #/object\.(?:optional)?(?:[lL]abel|[sS]trings?|StringMap|[bB]ool|[nN]umber|[oO]bject|[lL]ist)\("([A-Za-z]+)"/#
    let keys = Self.captures(read, in: "Sources/Nodes/")
    #expect(keys.count > 20)
    let rows = page.split(separator: "\n").filter { $0.hasPrefix("| `") }
    let named = Set(rows.compactMap { $0.firstMatch(of: #/^\| `([A-Za-z]+)`/#).map { String($0.output.1) } })
    #expect(keys.subtracting(named).sorted() == [], "keys that docs/reference/cluster-file.md does not describe")
    #expect(
      named.subtracting(keys).sorted() == [], "keys that docs/reference/cluster-file.md describes and the program does not read"
    )
  }
}
