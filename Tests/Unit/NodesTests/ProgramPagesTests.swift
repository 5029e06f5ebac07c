import Testing

@testable import Nodes

@Suite struct ProgramPagesTests {
  @Test func `only unchanged pages of the program are unmapped`() {
    let mappings = [
      ("1000-2000 r--p", "/opt/my mesh/node", 0, 0), ("2000-3000 r-xp", "/opt/my mesh/node", 0, 0),
      ("3000-4000 r--p", "/opt/my mesh/node", 4, 0), ("4000-5000 r--p", "/opt/my mesh/node", 0, 4),
      ("5000-6000 rw-p", "/opt/my mesh/node", 0, 0), ("6000-7000 r-xp", "/lib/libc.so.6", 0, 0), ("7000-8000 rw-p", "", 0, 0),
    ]
    let lines = mappings.flatMap { ["\($0) 00000000 08:01 12    \($1)\n", "Anonymous:   \($2) kB\n", "Swap:   \($3) kB\n"] }
    #expect(ProgramPages.unchanged(of: "/opt/my mesh/node", smaps: lines) == [0x1000..<0x2000, 0x2000..<0x3000])
  }
}
