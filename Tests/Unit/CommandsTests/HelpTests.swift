import Testing

@testable import Commands

@Suite struct HelpTests {
  private static let paths = CommandTree.commands.map(\.path)

  private func command(_ path: String) throws -> Command { try #require(CommandTree.command(spelled: path)).command }

  @Test func `no two commands have one name`() {
    #expect(Set(CommandTree.commands.map(\.name)).count == Self.paths.count)
  }

  @Test func `the full overview lists every command`() {
    let page = Overview.full
    #expect(Self.paths.filter { !page.contains("\n  \($0) ") } == [])
  }

  @Test(arguments: paths) func `the full help has the usage and every option`(path: String) throws {
    let command = try command(path)
    let page = Help.command(command, nil, isFull: true)
    #expect(page.hasPrefix("usage: mesh-node \(path)"))
    #expect(command.options.map(\.synopsis).filter { !page.contains($0) } == [])
  }

  @Test(arguments: paths) func `the help refers only to options that the command has`(path: String) throws {
    let command = try command(path)
    let named = Set(command.everydayOptions + command.subcommands.flatMap(\.options))
    #expect(named.subtracting((command.options + commonOptions).map(\.name)) == [])
  }

  @Test func `the short help says where the other options are`() throws {
    let command = try #require(CommandTree.commands.first { !$0.everydayOptions.isEmpty })
    let words = Help.command(command, nil, isFull: false).split(whereSeparator: \.isWhitespace)
    #expect(words.joined(separator: " ").hasSuffix("further options: mesh-node \(command.path) --help --all"))
  }

  @Test(arguments: [("run --help", false), ("run --help --all", true), ("help run --all", true), ("run -- a -h --all", false)])
  func `--all asks for the full help only beside --help`(line: String, isFull: Bool) {
    #expect(Invocation(line: line).wantsFullHelp == isFull)
  }
}
