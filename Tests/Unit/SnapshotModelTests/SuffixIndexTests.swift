import Primitives
import Testing

@testable import SnapshotModel

@Suite struct SuffixIndexTests {
  @Test(arguments: [10, 10_000]) func `a wildcard host is found by its suffix, however many there are`(count: Int) {
    let index = SuffixIndex((0..<count).map { (suffix: Array(".team\($0).example.com".utf8), value: $0) })
    var lookups = 0
    #expect(index.value(for: Array("api.team7.example.com".utf8).span, lookups: &lookups) == 7)
    #expect(lookups <= 1)
    #expect(index.value(for: Array(".team7.example.com".utf8).span) == nil)
  }

  @Test func `the longest suffix wins, and only with something before it`() {
    let all: [(suffix: [UInt8], value: Int)] = [
      (Array(".a.example.com".utf8), 1), (Array(".example.com".utf8), 2), (Array("-x.example.com".utf8), 3), ([], 4),
    ]
    let index = SuffixIndex(all)
    for (host, value) in [("b.a.example.com", 1), ("a.example.com", 2), ("y-x.example.com", 3), ("example.com", 4), ("", 4)] {
      #expect(index.value(for: Array(host.utf8).span) == value, "\(host)")
    }
  }
}
