import Admin
import FeatureSupport
import Networking
import Problems

/// Adds the problems reported by the processes that watch attached containers to the node's problems.
struct AttachmentProblems: NodeComponent {
  let reports: AttachmentReports

  func problems() async -> [Problem] { reports.problems(at: EventLoop.monotonicNow()) }
}
