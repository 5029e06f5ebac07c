import Admin
import Controllers
import Networking
import Problems

/// Puts the reports of the followers of containers on the node's list.
struct AttachmentProblems: NodeComponent {
  let reports: AttachmentReports

  func problems() async -> [Problem] { reports.problems(at: EventLoop.monotonicNow()) }
}
