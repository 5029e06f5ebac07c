import AdminProtocol
import Cluster
import Consensus
import Primitives

extension MemberHealthInfo {
  init?(of node: NodeName, in view: ClusterView) {
    let health = view.health.pollResult[node]
    let refusal = view.apart == nil ? view.refusal(of: node)?.reason : nil
    let report = health?.report ?? view.health.outage?.reports[node]
    guard health != nil || report != nil || refusal != nil else { return nil }
    self.init(refusal: refusal)
    trouble =
      switch health?.trouble {
      case _ where refusal != nil: "refused"
      case .cutOff: "cut-off"
      case .lagging: "lagging"
      case .diverged: "diverged"
      case nil: report?.fault?.stopsVoting == true ? "disk-fault" : nil
      }
    lastAnswerSeconds = health?.silence.inSeconds
    history = report.map { hexString($0.head.digest.bytes) }
    historyIndex = report?.head.index.number
    syncMilliseconds = report?.sync.inMilliseconds
  }
}
