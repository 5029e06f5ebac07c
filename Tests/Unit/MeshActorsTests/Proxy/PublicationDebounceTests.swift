import Primitives
import Testing

@testable import MeshActors

@Suite("Pace of snapshots") struct PublicationDebounceTests {
  private func at(_ milliseconds: Int) -> Instant { .zero + .milliseconds(milliseconds) }

  @Test("a change that comes alone is compiled at once") func alone() {
    var pace = PublicationDebounce()
    #expect(pace.pause(at: at(0)) == .zero)
    pace.began(at: at(0))
    #expect(pace.pause(at: at(5)) == .zero)
    #expect(pace.pause(at: at(1_000)) == .zero)
  }

  @Test func `revisions that outrun the snapshots lengthen the interval, and a single one restores it`() {
    var pace = PublicationDebounce()
    let pauses = [2, 3, 9, 9, 1].map { revisions in
      pace.began(at: at(0), revisions: revisions)
      return pace.pause(at: at(0))
    }
    #expect(pauses == [10, 20, 40, 40, 5].map { .milliseconds($0) })
  }

  @Test("what follows on another snapshot waits for the interval to end, and not for what that one took") func burst() {
    var pace = PublicationDebounce()
    pace.began(at: at(100))
    #expect(pace.pause(at: at(100)) == PublicationDebounce.interval)
    #expect(pace.pause(at: at(102)) == .milliseconds(3))
    #expect(pace.pause(at: at(219)) == .zero)
  }
}
