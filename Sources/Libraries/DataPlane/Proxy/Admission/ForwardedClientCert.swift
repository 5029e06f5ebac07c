import HTTPCodec
import Networking
import Primitives
import SnapshotModel

/// `x-forwarded-client-cert`, by which a workload's side names the caller to its application (Istio, `forwardClientCertDetails`).
/// `GatewayCertificateField` has the same header for a gateway's clients.
enum ForwardedClientCert {
  /// Updates the header as the target's settings say. A caller without a mesh identity leaves it unchanged.
  ///
  /// - Parameters:
  ///   - caller: the client connection, whose certificate identifies a caller on another node; nil if the proxy itself calls.
  ///   - source: a caller on this node, as an index into the state's local workloads.
  static func tell(
    of caller: DownstreamConnectionInfo?, _ source: Int?, to target: InboundTarget, in head: inout RequestHead,
    _ worker: Worker,
    _ state: ServingState
  ) {
    guard caller?.peer != nil || source != nil else { return }
    let manager = (target.isNew ? worker.state : state).manager(at: target)
    let mode = manager.defaults.headers.clientCertificate
    switch mode {
    case .forwardOnly, .alwaysForwardOnly: break
    case .sanitize: head.headers.remove(.forwardedClientCert)
    case nil, .undefined, .appendForward, .sanitizeSet:
      guard let element = element(of: caller, source, for: target, worker, state) else { return }
      guard mode != .sanitizeSet, head.headers.contains(.forwardedClientCert) else {
        head.headers.set(element)
        return
      }
      let before = head.headers.joined(.forwardedClientCert)
      head.headers.set(Names.forwardedClientCert, before.isEmpty ? element.value : before + [ASCII.comma] + element.value)
    }
  }

  /// Restores the header's previous value.
  static func restore(_ before: [UInt8], in head: inout RequestHead) {
    head.headers.remove(.forwardedClientCert)
    if !before.isEmpty { head.headers.set(Names.forwardedClientCert, before) }
  }

  /// The element is the same for all of a client's requests to one workload, so it is built once for each serving state.
  private static func element(
    of caller: DownstreamConnectionInfo?, _ source: Int?, for target: InboundTarget, _ worker: Worker, _ state: ServingState
  ) -> HeaderLine? {
    if let cached = caller?.cache.forwardedCertificate, cached.generation == state.generation,
      cached.localWorkload == target.localWorkload, !target.isNew
    {
      return cached.line
    }
    let serverIdentity = (target.isNew ? worker.state : state).snapshot.localWorkloads[target.localWorkload].identity
    // The element is `By=SERVER;Hash=HEX;Subject="";URI=CALLER`, without the parts that are unknown or switched off.
    var text = "By=\(serverIdentity)"
    if let hash = caller?.peer?.certificateHash ?? state.certificateHash(ofLocal: source) { text += ";Hash=\(hash)" }
    // A workload's certificate has no subject.
    let details = (target.isNew ? worker.state : state).manager(at: target).defaults.headers.certificateDetails
    if details.subject { text += ";Subject=\"\"" }
    if details.uri, let identity = state.identity(of: caller, source) { text += ";URI=\(identity)" }
    let element = HeaderLine(Names.forwardedClientCert, Array(text.utf8))
    if !target.isNew { caller?.cache.forwardedCertificate = (state.generation, target.localWorkload, element) }
    return element
  }
}

extension ServingState {
  func certificateHash(ofLocal source: Int?) -> String? {
    guard let source, tls.clients.indices.contains(source) else { return nil }
    return (tls.clients[source]?.identity?.chain.first).map { hexString($0.fingerprint) }
  }

  /// The caller's identity, proven by a certificate, or by a port that only one workload of this node uses.
  ///
  /// - Parameter source: an index into the snapshot's local workloads.
  fileprivate func identity(of caller: DownstreamConnectionInfo?, _ source: Int?) -> SPIFFEID? {
    caller?.peer?.identity ?? source.map { snapshot.localWorkloads[$0].identity }
  }
}
