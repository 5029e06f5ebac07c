import Glibc

/// Suites that take minutes, which a plain `swift test` leaves out.
public enum LongTests {
  public static let areWanted: Bool = getenv("MESH_LONG_TESTS") != nil
  public static let hint: String = "a long suite: set MESH_LONG_TESTS=1"
}

/// Seeds or cases that take many seconds together: all in `make long`, which sets `MESH_ALL_SEEDS`, and else one in eight.
public func sampled<Case>(_ cases: some Sequence<Case>) -> [Case] {
  getenv("MESH_ALL_SEEDS") == nil ? cases.enumerated().filter { $0.offset % 8 == 0 }.map(\.element) : Array(cases)
}
