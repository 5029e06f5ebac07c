import FoundationEssentials
import Telemetry
import TestSupport
import Testing

/// Holds the program's routes, metrics and finding codes to the manual.
@Suite struct OfferedNamesTests {
  private func contents(of path: String) throws -> String { try String(contentsOfFile: Repository.path(path), encoding: .utf8) }

  /// `AdminPermissionTests` asks a node for each route of that page.
  @Test func `every route of the admin socket is described`() throws {
    let page = try contents(of: "docs/reference/admin-socket.md")
    let missing = OfferedNames.routePaths.filter { !page.contains("`\($0)`") }
    #expect(OfferedNames.routePaths.count > 20)
    #expect(missing.isEmpty)
  }

  @Test func `every metric is described`() throws {
    let page = try contents(of: "docs/reference/monitoring.md")
    // The page abbreviates Envoy's names.
    let names = OfferedNames.metrics.map(\.name).filter { !$0.hasPrefix("envoy_") }
    let missing = names.filter { !page.contains("`\($0)`") }
    #expect(names.count > 20)
    #expect(missing.isEmpty)
  }

  @Test func `the mesh's own finding codes are those of the manual`() throws {
    let page = try contents(of: "docs/reference/configuration.md")
    let described = Set(page.matches(of: #/\| `(MESH\d+)` \|/#).map { String($0.output.1) })
    let own = Set(OfferedNames.findingCodes.filter { $0.hasPrefix("MESH") })
    #expect(described == own)
  }
}
