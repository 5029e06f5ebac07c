import NodeSetup
import Testing

@testable import Commands

/// Which cluster file a command takes where the user has named none.
@Suite struct ClusterFileChoiceTests {
  enum File { case absent, stopped, running }

  private static let local = ClusterFile.standardPath
  private static let installed = InstalledNode.clusterFile

  static let choices: [(local: File, installed: File, scope: Scope, choice: ClusterFileChoice.Choice)] = [
    (.absent, .absent, .cluster, .only(local)),
    (.stopped, .absent, .cluster, .only(local)),
    (.absent, .stopped, .cluster, .only(installed)),
    (.absent, .running, .stoppedNode, .only(installed)),
    (.stopped, .stopped, .cluster, .local),
    (.running, .stopped, .cluster, .local),
    (.running, .running, .cluster, .local),
    (.stopped, .running, .cluster, .installed),
    (.stopped, .running, .node, .installed),
    (.stopped, .running, .stoppedNode, .local),
  ]

  @Test(arguments: choices) func `this folder's file wins unless only the installed node runs`(
    local: File, installed: File, scope: Scope, choice: ClusterFileChoice.Choice
  ) {
    let states = [Self.local: local, Self.installed: installed]
    let files = ClusterFileChoice.Files(
      exists: { states[$0] != .absent }, areSame: { _, _ in false }, hasRunningNode: { states[$0] == .running })
    #expect(ClusterFileChoice.choose(for: scope, among: files) == choice)
  }

  @Test func `a link to the installed file is no second candidate`() {
    let files = ClusterFileChoice.Files(exists: { _ in true }, areSame: { _, _ in true }, hasRunningNode: { _ in false })
    #expect(ClusterFileChoice.choose(for: .cluster, among: files) == .only(Self.installed))
  }

  @Test func `a note appears only where there were two candidates`() throws {
    let choice = ClusterFileChoice(for: .apply)
    #expect(try choice.note(on: .only(Self.local)) == nil)
    #expect(
      try choice.note(on: .local)
        == "note: using ./cluster.json; for this host's installed node, add --config \(Self.installed)")
  }

  static let fallbacks: [(line: String, fallsBack: Bool)] = [
    ("members", true), ("version", true), ("describe service bookinfo", true), ("apply -f shop.yaml", false),
    ("node leave", false),
  ]

  @Test(arguments: fallbacks) func `no change falls back to the installed node`(line: String, fallsBack: Bool) throws {
    let choice = try Arguments(line: line).fileChoice
    do throws(CommandFailure) {
      let note = try choice.note(on: .installed)
      #expect(fallsBack)
      #expect(note == "note: using \(Self.installed), because no node of ./cluster.json runs")
    } catch {
      #expect(!fallsBack)
      #expect(error.message.contains("it is unclear which cluster you mean"))
    }
  }
}
