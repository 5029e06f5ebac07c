import FoundationEssentials
import HTTPCodec
import Testing

@testable import Admin

/// The dashboard's long tables are JSON whatever services are called.
@Suite struct DashboardTableTests {
  private struct Answer: Decodable {
    var shape: UInt32
    var names: [[String]]
    var numbers: [[Double?]]
  }

  @Test func `names and numbers arrive as they were`() throws {
    let names = ["reviews", "", #"a "b" \ <script>"#, "שירות", "line\nbreak\u{7}"]
    let numbers = [0, 5, 0.123456, 1234.5, 48.27, 3_000_000, .infinity, .nan, 1e-12]
    var table = DashboardTable(shape: 7)
    table.list(named: "names") { table in for name in names { table.list { $0.text(name) } } }
    table.list(named: "numbers") { table in
      table.list { row in for number in numbers { row.number(number) } }
      table.list { $0.number(nil) }
      table.list { _ in }
    }
    let read = try JSONDecoder().decode(Answer.self, from: Data(table.response.body))
    #expect(read.shape == 7 && read.names == names.map { [$0] })
    #expect(read.numbers == [[0, 5, 0.123, 1235, 48.3, 3_000_000, 0, 0, 0], [nil], []])
  }
}
