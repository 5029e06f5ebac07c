import FoundationEssentials
import TestSupport
import Testing

@testable import Commands

/// What the pages name is there: files, types, tests, headings, make targets, commands and their options.
@Suite struct DocumentationTests {
  struct Page: Sendable, CustomTestStringConvertible {
    /// From the package root, such as `docs/internals/wire.md`.
    let path: String
    /// Without blocks of code.
    let text: String
    /// Blocks of code, line by line, and what stands between grave accents.
    let code: [String]

    var testDescription: String { path }

    init(_ path: String) {
      self.path = path
      let parts = DocumentationTests.contents(of: path).components(separatedBy: "```")
      text = parts.enumerated().filter { $0.offset % 2 == 0 }.map(\.element).joined(separator: "\n")
      let blocks = parts.enumerated().filter { $0.offset % 2 == 1 }.flatMap { $0.element.split(separator: "\n") }
      code = blocks.map(String.init) + text.matches(of: /`([^`\n]+)`/).map { String($0.output.1) }
    }

    /// The file that a relative link of this page names, from the package root.
    func resolve(_ link: String) -> String {
      guard !link.isEmpty else { return path }
      var parts = path.split(separator: "/").dropLast()
      for part in link.split(separator: "/") {
        if part == "..", !parts.isEmpty { parts.removeLast() } else { parts.append(part) }
      }
      return parts.joined(separator: "/")
    }

    /// The anchors of its headings, as GitHub makes them.
    var anchors: Set<String> {
      Set(
        text.split(separator: "\n").filter { $0.hasPrefix("#") }.map { line in
          let title = line.drop { $0 == "#" }.drop { $0 == " " }.lowercased()
          return String(title.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }.map { $0 == " " ? "-" : $0 })
        })
    }
  }

  static let pages: [Page] = {
    let docs = (try? FileManager.default.subpathsOfDirectory(atPath: Repository.path("docs"))) ?? []
    let atRoot = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md"]
    return (atRoot + docs.filter { $0.hasSuffix(".md") }.sorted().map { "docs/\($0)" }).map(Page.init)
  }()

  fileprivate static func contents(of path: String) -> String {
    String(decoding: FileManager.default.contents(atPath: Repository.path(path)) ?? Data(), as: UTF8.self)
  }

  private static func exists(_ path: String) -> Bool {
    FileManager.default.fileExists(atPath: Repository.path(path))
  }

  @Test(arguments: pages) func `every link leads somewhere`(page: Page) {
    for match in page.text.matches(of: /\]\(([^)\s]+)\)/) where !match.output.1.contains(":") {
      let parts = match.output.1.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      let file = page.resolve(parts[0])
      #expect(Self.exists(file), "\(match.output.1)")
      if parts.count == 2, let target = Self.pages.first(where: { $0.path == file }) {
        #expect(target.anchors.contains(parts[1]), "\(file) has no heading for #\(parts[1])")
      }
    }
  }

  @Test func `the index links to every page`() {
    let index = Page("docs/README.md")
    let linked = Set(index.text.matches(of: /\]\(([^)#\s]+)/).map { index.resolve(String($0.output.1)) })
    #expect(Self.pages.map(\.path).filter { !$0.hasSuffix("README.md") && !linked.contains($0) } == [])
  }

  /// A page names a file from the folder of its target on.
  private static let groups = Set(SourceTree.files.map(\.group))

  @Test(arguments: pages) func `every source file and folder that is named exists`(page: Page) {
    for name in page.code where name.wholeMatch(of: /[\w-]+(\/[\w+.-]+)+\/?/) != nil {
      let first = name.prefix { $0 != "/" }
      // `Proxy/TCP` and `scripts/test/h2spec`, but not `text/plain` or `NAMESPACE/HOST`.
      let isTarget = first.first?.isUppercase == true && first.contains(where: \.isLowercase)
      guard isTarget || ["HTTP2", "mesh-node", "scripts", "docs"].contains(first) else { continue }
      let paths = Self.groups.map { "\($0)/\(name)" } + [name]
      #expect(paths.contains { Self.exists($0) || Self.exists($0 + ".swift") }, "\(name)")
    }
  }

  /// Pages about the code, whose capitalised names are those of types, files and folders.
  private static let codePages: Set<String> = [
    "ARCHITECTURE.md", "docs/internals/compilation.md", "CONTRIBUTING.md", "docs/reliability.md",
    "docs/internals/testing.md", "docs/internals/wire.md", "docs/internals/hostile-input.md", "docs/internals/raft-storage.md",
    "docs/internals/simulation.md", "docs/internals/source-index.md", "docs/internals/sites.md",
    "docs/internals/performance.md", "docs/internals/failures.md",
  ]

  /// Types, and files and folders without their endings.
  private static let names: Set<String> = {
    var names: Set<String> = ["Codable", "Package"]
    for file in SourceTree.files {
      for part in file.path.split(separator: "/") { names.insert(String(part.prefix { $0 != "." })) }
      for declaration in UnusedTests.declarations(in: file) { names.insert(String(declaration.name)) }
      // Suites with arguments: `@Suite("Overload", .serialized) struct OverloadTests {`.
      for line in file.code where line.text.hasPrefix("@Suite(") {
        let words = line.text.split(separator: " ")
        if let keyword = words.firstIndex(of: "struct") { names.insert(String(words[keyword + 1])) }
      }
    }
    return names
  }()

  @Test(arguments: pages) func `every type and test that is named exists`(page: Page) {
    var named = Set(page.text.matches(of: /\b[A-Z]\w+Tests\b/).map { String($0.output) })
    if Self.codePages.contains(page.path) {
      for code in page.code where code.wholeMatch(of: /[A-Z]\w*[a-z]\w*(\+\w+)?(\.\w+)?/) != nil {
        named.insert(String(code.prefix { $0 != "." }))
      }
    }
    #expect(named.subtracting(Self.names).sorted() == [])
  }

  @Test(arguments: pages) func `every make target that is named exists`(page: Page) {
    let makefile = ["Makefile", "Tests/long.mk", "Tests/Benchmarks/bench.mk"].map(Self.contents).joined()
    for line in page.code {
      guard let target = line.prefixMatch(of: /make ([a-z][a-z0-9-]*)/)?.output.1 else { continue }
      #expect(makefile.contains("\n\(target):"), "\(line)")
    }
  }

  @Test func `every target is described`() {
    for (folder, page) in [("Sources", "ARCHITECTURE.md"), ("Tests", "docs/internals/testing.md")] {
      let text = Self.contents(of: page)
      let targets = Set(SourceTree.files.filter { $0.path.hasPrefix(folder) }.map(\.target))
      let names = targets.filter { folder == "Sources" || $0.hasSuffix("Tests") }
      #expect(names.count > 10)
      #expect(names.filter { !text.contains("`\($0)`") }.sorted() == [], "\(page)")
    }
  }

  /// `OfferedNamesTests` holds that page to the program.
  @Test func `every metric that Grafana and the alerts ask for is described`() {
    let monitoring = Self.contents(of: "docs/reference/monitoring.md")
    let files = ["alerts.yml"] + ["mesh", "service", "workload", "nodes"].map { "dashboards/\($0).json" }
    for file in files {
      let text = Self.contents(of: "monitoring/\(file)")
      let asked = Set(text.matches(of: /(?:mesh|istio)_[a-z_]+/).map { String($0.output.replacing("_bucket", with: "")) })
      #expect(!asked.isEmpty)
      #expect(asked.filter { !monitoring.contains("`\($0)`") }.sorted() == [], "\(file)")
    }
  }

  private static let commands: Set<String> = {
    let spellings = CommandTree.topLevel.map(\.name) + CommandTree.parents.map(\.name) + Alias.all.map(\.spelling)
    // `help` prints the list of commands, and is not in it.
    return Set(spellings).union(["help"])
  }()
  private static let options = Set((CommandTree.commands.flatMap(\.options) + commonOptions).map(\.name))

  @Test(arguments: pages) func `every command and option that is named exists`(page: Page) {
    for line in page.code {
      guard let match = line.prefixMatch(of: /(?:\$ )?(?:sudo )?mesh-node ([a-z][a-z-]*)/) else { continue }
      #expect(Self.commands.contains(String(match.output.1)), "\(line)")
      // What follows `--` is the command line of another program.
      let own = line.components(separatedBy: " -- ")[0].components(separatedBy: " | ")[0]
      for option in own.matches(of: /\s--([a-z][a-z-]*)/) {
        #expect(Self.options.contains(String(option.output.1)), "\(line)")
      }
    }
  }
}
