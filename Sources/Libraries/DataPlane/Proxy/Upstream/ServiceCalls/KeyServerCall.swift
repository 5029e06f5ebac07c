import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Fetches a JWKS or an OpenID configuration from a service of the mesh, in the name of a workload of this node.
public struct KeyServerCall: Sendable {
  public enum Outcome: Sendable {
    case document([UInt8])
    case failure(String)
  }

  private let url: HTTPURL
  private let caller: KeyServer.Requester
  private let timeout: Duration
  private let refusal: @Sendable (_ address: String) -> String?

  /// - Parameter refusal: says why an endpoint that is no workload of the mesh must not be called.
  public init(
    _ url: HTTPURL, as caller: KeyServer.Requester, within timeout: Duration,
    refusal: @escaping @Sendable (_ address: String) -> String?
  ) {
    self.url = url
    self.caller = caller
    self.timeout = timeout
    self.refusal = refusal
  }

  func run(on worker: Worker, then: @escaping (Outcome) -> Void) {
    let state = worker.state
    let changed = Outcome.failure("the service or the calling workload has just changed")
    guard let local = state.localWorkload(key: caller.workload),
      let index = state.snapshot.clusters.index(named: caller.clusterName, near: caller.cluster)
    else { return then(changed) }
    let cluster = state.snapshot.clusters[index]
    // Never fetch an HTTPS URL in plaintext: the cluster's name does not show whether it originates TLS.
    guard cluster.tls.originates || !url.isSecure else { return then(changed) }
    for endpoint in cluster.endpoints where endpoint.mesh == nil && !endpoint.isLocal {
      if let reason = refusal(endpoint.address) { return then(.failure(reason)) }
    }
    let fields = [("accept", "application/json"), ("user-agent", "mesh-node")].map { (Array($0.0.utf8), Array($0.1.utf8)) }
    guard
      let head = RequestHead(
        Array("GET".utf8), Array(url.target.utf8), authority: Array(url.authority.utf8), fields, bodyBytes: 0)
    else { return then(.failure("the URL cannot be requested")) }
    let request = ServiceCall.Request(head, body: [], timeout: timeout)
    var call: ServiceCall?
    call = worker.serviceCalls.call(
      CalledService(host: cluster.host, port: cluster.port), at: index, request, for: local, in: state
    ) {
      then(outcome(of: $0, call.take()?.failure))
    }
    if call == nil { then(changed) }
  }

  private func outcome(of answer: ServiceCall.Answer?, _ failure: ProxyError?) -> Outcome {
    guard let answer else {
      return .failure(failure.map { LocalReply($0).body } ?? "the answer is too large, or the node overloaded")
    }
    if answer.head.status == 200 { return .document(answer.body) }
    let hint = answer.head.status == 403 ? ": allow that workload's account in the service's AuthorizationPolicy" : ""
    return .failure("answered \(caller.workload) with \(answer.head.status)\(hint)")
  }
}
