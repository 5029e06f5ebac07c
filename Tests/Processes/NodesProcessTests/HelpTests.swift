import TestSupport
import Testing

extension TestCluster {
  func help(_ command: String, columns: Int = 1000) throws -> String {
    let result = try self.command(command.words + ["--help"], environment: ["COLUMNS=\(columns)"])
    #expect(result.status == 0, "\(command): \(result)")
    return result.output
  }

  /// Every command and subcommand that the help lists, with its own help.
  func helpPages() throws -> [String: String] {
    var pages: [String: String] = [:]
    for row in try help("--all").matches(of: #/\n  ([a-z][a-z-]*(?: [a-z-]+)?)  /#) {
      let (name, page) = (String(row.output.1), try help(String(row.output.1)))
      pages[name] = page
      for row in page.section("subcommands") {
        let subcommand = "\(name) \(row.split(separator: "  ")[0])"
        pages[subcommand] = try help(subcommand)
      }
    }
    return pages
  }
}

extension String {
  var words: [String] { split(separator: " ").map(String.init) }

  /// The lines below a heading of a help page.
  fileprivate func section(_ heading: String) -> [Substring] {
    Array(split(separator: "\n\n").first { $0.hasPrefix("\(heading):\n") }?.split(separator: "\n").dropFirst() ?? [])
  }
}

extension ProcessTests {
  @Suite struct HelpPages {
    @Test func `every command has its own help, with examples that it accepts`() throws {
      let cluster = try TestCluster(nodes: 1)
      let pages = try cluster.helpPages()
      #expect(pages.count > 80)
      for (name, page) in pages {
        #expect(page.hasPrefix("usage: mesh-node \(name) "))
        let examples = page.section("examples")
        #expect(!examples.isEmpty, "\(name)")
        for example in examples {
          let start = try #require(example.firstRange(of: "mesh-node "), "\(example)")
          let words = String(example[start.upperBound...]).words.prefix { !["--", "|", "&&", ">"].contains($0) }
          // The options are parsed before --help is answered.
          #expect(try cluster.help(words.joined(separator: " ")).hasPrefix("usage: mesh-node \(name) "), "\(example)")
        }
      }
    }

    @Test(arguments: [60, 80]) func `the help fits the terminal`(columns: Int) throws {
      let cluster = try TestCluster(nodes: 1)
      for command in ["", "--all", "cluster", "run", "run --all", "delete", "roles", "token create"] {
        let lines = try cluster.help(command, columns: columns).split(separator: "\n")
        #expect(lines.filter { $0.count > columns } == [])
      }
    }

    @Test func `the first pages are short`() throws {
      let cluster = try TestCluster(nodes: 1)
      #expect(try cluster.help("", columns: 80).count { $0 == "\n" } <= 50)
      for command in ["run", "attach"] { #expect(try cluster.help(command).section("everyday options").count == 10) }
    }
  }
}
