import Testing

@testable import Consensus

@Suite struct AddressTableTests {
  @Test func `it tells what has changed since a copy was made, and which addresses are taken`() throws {
    var table = AddressTable()
    for number in 1...500 as ClosedRange<UInt16> { table["s\(number).test"] = ServiceAddress(host: number) }
    let before = table
    let (freed, last) = (try #require(ServiceAddress(host: 64)), try #require(ServiceAddress(host: 65_534)))
    table["s64.test"] = nil
    table["new.test"] = last
    let changes = table.changes(since: before)
    #expect(changes.allocated == ["new.test": last] && changes.freed == ["s64.test"] && table.count == 500)
    #expect(table.isTaken(last) && !table.isTaken(freed) && before.isTaken(freed) && !before.isTaken(last))
    table["new.test"] = nil
    table["s64.test"] = freed
    #expect(table == before)
  }
}
