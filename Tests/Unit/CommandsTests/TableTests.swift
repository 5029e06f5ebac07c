import FoundationEssentials
import Testing

@testable import Commands

@Suite struct TableTests {
  /// The heads are bold where the tests run in a terminal, so only the rows are compared.
  private func rows(of table: Table) -> [String] { Array(table.lines.dropFirst()) }

  @Test func `a column is as wide as its widest cell, and an empty cell is a dash`() {
    var table = Table("NAME", "ZONE", "ROLES")
    table.row("n1", "eu/zone-a", "ca")
    table.row("gateway", "", "")
    #expect(rows(of: table) == ["n1        eu/zone-a   ca", "gateway   -           -"])
  }

  @Test func `a cell cannot steer the terminal`() {
    var table = Table("NAME")
    table.row("a\u{1B}[2J\nb")
    #expect(rows(of: table) == [#"a\u{1B}[2J\nb"#])
  }

  @Test func `a narrow table drops its last columns and continues a list on the next line`() {
    var table = Table("NAME", "ROLES", "ZONE")
    table.row("n1", "ca,config,discovery", "eu")
    #expect(rows(of: table.fitted(to: 80, columnsMin: 2)) == ["n1     ca,config,discovery   eu"])
    #expect(rows(of: table.fitted(to: 26, columnsMin: 2)) == ["n1     ca,config,discovery"])
    #expect(rows(of: table.fitted(to: 18, columnsMin: 2)) == ["n1     ca,config", "       discovery"])
  }

  @Test func `a long word stays whole, except on a screen`() {
    let wrap = WordWrap(width: 7)
    #expect(wrap(["a", "long", "certificate"]) == ["a long", "certificate"])
    #expect(wrap.cutting("a long certificate") == ["a long", "certifi", "cate"])
  }

  @Test func `JSON has sorted keys and no control characters`() throws {
    #expect(try json(["b": "/\u{9B}", "a": ""], layout: []) == #"{"a":"","b":"/\u009b"}"#)
  }
}
