import Membership
import Primitives
import Testing

@Suite struct AddressBookTests {
  private func seed(_ name: String, _ host: Int) throws -> Seed {
    Seed(name: try NodeName(name), address: NodeAddress(host: "192.0.2.\(host)", port: 15010))
  }

  private func member(_ name: String, _ host: Int, _ state: MemberState = .alive) throws -> Member {
    let seed = try seed(name, host)
    return Member(record: MemberRecord(name: seed.name, address: seed.address, incarnation: 1), state: state, since: .zero)
  }

  /// What b knows at a start: the contact of its token, and the members of its log.
  private func started() throws -> AddressBook.Knowledge {
    var known = AddressBook.Knowledge(local: try NodeName("b"))
    known.contacts = [try seed("a", 1)]
    known.trusted = Set(try ["a", "b", "c"].map { try NodeName($0) })
    return known
  }

  private func book(of members: [Member]) throws -> AddressBook {
    var (book, known) = (AddressBook(), try started())
    known.members = members
    book.update(known)
    return try AddressBook(decoding: book.bytes)
  }

  @Test func `members that were seen are dialled after a restart`() throws {
    let book = try book(of: [member("a", 1), member("b", 2), member("c", 3)])
    #expect(try book.seeds(started()) == [seed("a", 1), seed("c", 3)])
  }

  @Test func `every address of a node is tried, the one last seen first`() throws {
    var known = try started()
    known.admitted = [try seed("b", 2), try seed("c", 3)]
    known.listed = [try seed("c", 23)]
    #expect(try book(of: [member("c", 13)]).seeds(known) == [seed("c", 13), seed("c", 3), seed("a", 1), seed("c", 23)])
  }

  @Test func `a node that the log lacks is dropped only under a leader`() throws {
    var (book, known) = (try book(of: [member("c", 3), member("d", 4)]), try started())
    known.trusted.remove(try NodeName("a"))
    book.update(known)
    #expect(try book.seeds(known) == [seed("c", 3), seed("d", 4), seed("a", 1)])
    known.hasLeader = true
    book.update(known)
    #expect(try book.seeds(known) == [seed("c", 3)])
    #expect(try book == self.book(of: [member("c", 3)]))
  }

  @Test func `a node that left is not dialled, nor an address that another member has now`() throws {
    var known = try started()
    known.departed = [try NodeName("c")]
    known.members = [try member("d", 1)]
    #expect(try book(of: [member("c", 3), member("d", 1)]).seeds(known) == [seed("d", 1)])
  }
}
