import Primitives
import Testing
import Traffic

@testable import Proxy

struct KeptRequestsTests {
  /// Ten seconds with a request each millisecond; the numbers of those that are kept in the second half.
  private func kept(took: (Int) -> Duration = { _ in .milliseconds(1) }, isTraced: (Int) -> Bool = { _ in false })
    -> [Int: PastRequest.Interest]
  {
    var (requests, kept) = (KeptRequests(), [Int: PastRequest.Interest]())
    for number in 0..<10_000 {
      let interest = requests.interest(
        isFailed: false, took: UInt64(took(number).nanosecondsClamped), isTraced: isTraced(number), cluster: 1,
        at: .zero + .milliseconds(number), workers: 1)
      if number >= 5000 { kept[number] = interest }
    }
    return kept
  }

  @Test func `a busy node keeps its slow requests`() {
    let slow = kept(took: { $0 % 100 == 37 ? .milliseconds(300) : .milliseconds(1) }).filter { $0.value == .slow }
    #expect(slow.keys.sorted() == Array(stride(from: 5037, to: 10_000, by: 100)))
  }

  @Test func `sampled requests take the place of ordinary ones`() {
    let kept = kept(isTraced: { $0 % 100 == 37 })
    #expect(kept.keys.count { $0 % 100 == 37 } == 50)
    #expect(kept.count == 5 * PastRequestLimits.othersPerSecond)
  }
}
