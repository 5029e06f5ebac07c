import Cluster
import Consensus
import HTTPCodec
import MeshActors
import Proxy
import SnapshotModel

/// `/healthz/ready` and `/healthz/live` on the health port.
struct HealthPage {
  let node: NodeRuntime

  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    switch request.path {
    case "/healthz/ready":
      let reasons = await node.reasonsNotReady
      if reasons.isEmpty { return HTTPResponse(status: 200, text: "ready\n") }
      return HTTPResponse(status: 503, text: reasons.joined(separator: "\n") + "\n")
    case "/healthz/live": return HTTPResponse(status: 200, text: "alive\n")
    default: return HTTPResponse(status: 404, text: "health is at /healthz/ready and /healthz/live\n")
    }
  }
}

extension NodeRuntime {
  /// What keeps this node from carrying traffic; empty when it is ready.
  var reasonsNotReady: [String] {
    get async {
      if isStopping { return ["the node is stopping"] }
      if isResuming { return ["the node waits for its workloads to register again"] }
      var reasons = snapshots.crashWatch?.reasonsNotReady ?? []
      guard let serving = await snapshots.serving else { return reasons + ["the proxy has no snapshot yet"] }
      let view = cluster.view
      if serving.snapshot.revision == 0, view.raft.leader == nil {
        reasons.append("no configuration is known and the voters have no leader")
      }
      for listener in serving.listeners {
        if let error = listener.error { reasons.append("a listener could not be opened: \(error)") }
      }
      if let failure = view.failure { reasons.append(failure) }
      if let reason = view.apart { reasons.append(reason) }
      reasons += await certificateFaults
      return reasons
    }
  }
}
