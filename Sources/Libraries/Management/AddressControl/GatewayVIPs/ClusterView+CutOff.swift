import Cluster
import Consensus
import Membership

extension ClusterView {
  /// Whether this node reaches no peer or no quorum. Suspects count as lost, as an unconfirmed suspicion takes seconds.
  var isCutOff: Bool {
    let alive = Set(members.filter { $0.state == .alive }.map(\.name))
    let isAlone = alive.count == 1 && members.count > 1
    let lacksQuorum = raft.configuration.voters.count(where: alive.contains) < raft.configuration.quorum
    return isAlone || lacksQuorum
  }
}
