import FeatureSupport
import Networking

/// Returns to the system the memory that the start, a change, a handshake storm or a burst of traffic has left free.
struct HeapTrimmer: NodeComponent {
  func run() async {
    // The process has started after the first pause, and has joined its cluster after the second.
    for seconds in [2, 10] {
      try? await Task.sleep(for: .seconds(seconds))
      ProgramPages.unmap()
      Allocator.returnFreePages(keeping: 0)
    }
    await Reconciler().run(after: .seconds(5)) {
      let stall = ContinuousClock().measure { Allocator.returnFreePages() }
      // The allocator is locked while it walks the heap: a large heap is walked less often.
      return .poll(min(max(.seconds(5), stall * 1_000), .seconds(60)))
    }
  }
}
