import FoundationEssentials
import Telemetry
import TestSupport
import Testing

/// Holds the program's routes, metrics and finding codes to the record of releases and to the manual.
@Suite struct OfferedNamesTests {
  private struct Corrections: Decodable {
    struct Entry: Decodable {
      let fact: [String]
    }

    let facts: [Entry]
  }

  private static let record: String = "Tests/Support/Released/record.tsv"
  private static let routeTypes: String = "Tests/Support/Released/route-types.tsv"

  /// In the form of the record: a kind, a subject, and what holds for it.
  private static let offered: [[String]] = {
    let routes: [[String]] = OfferedNames.routes.map { ["route", $0.name, $0.permission] }
    let metrics: [[String]] = OfferedNames.metrics.map { ["metric", $0.name] + $0.labelNames }
    let codes: [[String]] = OfferedNames.findingCodes.map { ["finding code", $0] }
    return routes + metrics + codes
  }()

  private static let offeredTypes: [[String]] = OfferedNames.routes.map { [$0.name] + $0.bodyTypes }

  private func contents(of path: String) throws -> String { try String(contentsOfFile: Repository.path(path), encoding: .utf8) }

  private func rows(of path: String) throws -> [[String]] {
    try contents(of: path).split(separator: "\n").map { $0.split(separator: "\t").map(String.init) }
  }

  private func write(_ rows: [[String]], to path: String) throws {
    let lines: [String] = rows.map { $0.joined(separator: "\t") + "\n" }
    try lines.sorted().joined().write(toFile: Repository.path(path), atomically: true, encoding: .utf8)
  }

  /// One fact for each detail of a row, and one with an empty detail, which says that the subject exists.
  private func facts(of row: [String]) -> [[String]] {
    let details: [String] = [""] + Array(row.dropFirst(2))
    return details.map { [row[0], row[1], $0] }
  }

  @Test(arguments: ["route", "metric", "finding code"]) func `what was released is still there`(kind: String) throws {
    let json = Data(try contents(of: "Tests/Support/Released/corrections.json").utf8)
    let corrected = try JSONDecoder().decode(Corrections.self, from: json).facts.map(\.fact)
    let promised = try rows(of: Self.record).filter { $0[0] == kind }.flatMap(facts)
    let present = Set(Self.offered.flatMap(facts) + corrected)
    let lost = promised.filter { !present.contains($0) }
    #expect(!promised.isEmpty)
    #expect(lost.isEmpty, "released, and gone or changed")
  }

  /// The integration test `released` reads the JSON fields of the types that this table names.
  @Test func `the table of types agrees with the released routes`() throws {
    let released = Set(try rows(of: Self.record).filter { $0[0] == "route" }.map { $0[1] })
    let listed = try rows(of: Self.routeTypes)
    let missing = Self.offeredTypes.filter { released.contains($0[0]) && !listed.contains($0) }
    #expect(missing.isEmpty, "correct these lines in \(Self.routeTypes)")
  }

  /// `make record` runs this, and then merges the lines that have the same subject.
  @Test(.enabled(if: ProcessInfo.processInfo.environment["MESH_RECORD"] != nil, "left to make record on purpose"))
  func `a release is added to the record`() throws {
    try write(try rows(of: Self.record) + Self.offered, to: Self.record)
    try write(Self.offeredTypes, to: Self.routeTypes)
  }

  /// `AdminPermissionTests` asks a node for each route of that page.
  @Test func `every route of the admin socket is described`() throws {
    let page = try contents(of: "docs/reference/admin-socket.md")
    let missing = OfferedNames.routes.map(\.path).filter { !page.contains("`\($0)`") }
    #expect(OfferedNames.routes.count > 20)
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
