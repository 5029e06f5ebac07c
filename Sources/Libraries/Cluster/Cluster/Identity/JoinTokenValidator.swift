import Consensus
import Networking
import Primitives
import Transport

/// Validates the join token of a node that may be unknown to this one.
public struct JoinTokenValidator {
  let local: NodeName
  /// The other members that are listed in the cluster file.
  let listed: [NodeName]
  let control: ControlState
  let seal: SecretSeal

  package func answer(to id: JoinTokenID, of node: NodeName, offering authorities: [[UInt8]], at milliseconds: UInt64)
    -> LinkTokenAnswer
  {
    guard !control.rights.isWorker(local) else { return .undecided("\(local) is a worker node, and lets nobody in") }
    guard let token = control.token(id) else { return .refused(Outcome.Reason.tokenUnknown.words) }
    if let reason = refusal(of: token, node, authorities, at: milliseconds) { return .refused(reason.words) }
    guard let terms = control.rights.admissions.terms[id] else { return .key(token.verifier) }
    if terms.grant != nil, let reason = control.refusal(ofAuthority: authorities.first ?? [], forWorker: node) {
      return .refused(reason)
    }
    guard let seed = seal.open(terms.sealedAnswerSeed), let key = try? PublicKey(der: terms.publicKey) else {
      return .undecided("\(local) has not been given the key of the Secrets yet, which its answer needs")
    }
    return .signed(newcomer: key, answer: PrivateKey(seed: seed))
  }

  private func refusal(of token: JoinToken, _ node: NodeName, _ authorities: [[UInt8]], at milliseconds: UInt64)
    -> Outcome.Reason?
  {
    let terms = control.rights.admissions.terms[token.id]
    let anchors = control.trust.anchors(of: node)
    // The node may not know that it is already admitted. With a signed token, it must prove its first CA's key.
    let own = authorities.prefix(terms == nil ? authorities.count : 1)
    if anchors.contains(where: { own.contains($0.certificate) }) { return nil }
    guard anchors.isEmpty else { return .nameInUse }
    if terms?.grant != nil, listed.contains(node) { return .nameOfControlNode }
    return token.refusal(at: milliseconds) ?? control.refusal(of: node, joiningBy: token.id)
  }
}
