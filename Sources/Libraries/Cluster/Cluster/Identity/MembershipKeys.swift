import Consensus
import Networking
import Primitives
import Transport

/// The keys with which this node proves to its peers that it is a member. Confined to the control loop.
final class MembershipKeys {
  let secrets: ClusterSecrets
  private let local: ClusterLocal
  private let links: LinkNetwork
  private var authorityKey: PrivateKey?
  private var pairKeys: PairKeys?
  /// The Raft log's public key for authenticating control nodes, as last passed to the transport.
  private var controlKey: [UInt8] = []
  /// A worker node's saved copy of `controlKey`, used after a restart until it has the Raft log again.
  private var storedControlKey: [UInt8] = []
  /// The fingerprint of the join secret whose control key is known to be in the log.
  private var announcedSecret: [UInt8] = []

  init(of local: ClusterLocal, secrets: ClusterSecrets, links: LinkNetwork) {
    self.local = local
    self.secrets = secrets
    self.links = links
  }

  /// Stores the keys that were loaded from this node's disk, and returns the per-peer gossip keys that derive from them.
  func load(authorityKey: PrivateKey, controlKey: [UInt8]) -> PairKeys {
    let pairKeys = PairKeys(cluster: local.cluster, authority: authorityKey)
    self.authorityKey = authorityKey
    self.pairKeys = pairKeys
    storedControlKey = controlKey
    return pairKeys
  }

  func updatePairKeys(in state: ControlState) { pairKeys?.update(state.trust.anchors) }

  /// Follows a change of the nodes' rights in the log.
  func follow(_ state: ControlState) {
    if controlKey != state.rights.admissions.controlKey { announcedSecret = [] }
    if state.rights.demandsSignatures { prove(in: state) }
  }

  /// Gives the links the keys that prove this node's membership to a peer with a different trust bundle.
  func prove(in state: ControlState) {
    guard let authorityKey else { return }
    let rights = state.rights
    let seal = secrets.seal
    let key = rights.admissions.controlKey
    controlKey = key
    // Only a worker node stores the control key, so a stored key identifies one that does not have the log yet.
    let isWorkerWithoutLog = key.isEmpty && !storedControlKey.isEmpty
    if rights.isWorker(local.name) || isWorkerWithoutLog {
      // A worker node has none of the cluster's secrets. It only verifies control nodes, with their public key.
      let publicKey = try? PublicKey(der: isWorkerWithoutLog ? storedControlKey : key)
      return links.prove(MemberKeys(authority: authorityKey, shared: [], controlKey: publicKey))
    }
    links.prove(MemberKeys(authority: authorityKey, shared: seal.memberKeys, control: key.isEmpty ? [] : seal.controlKeys))
  }

  /// The control key of the current join secret, if the log has another one.
  func controlKeyToAnnounce(in state: ControlState, at milliseconds: UInt64) -> [UInt8]? {
    let loggedKey = state.rights.admissions.controlKey
    let seal = secrets.seal
    guard state.wantsControlKey(at: milliseconds), announcedSecret != seal.check else { return nil }
    // A leader may not have received the current join secret yet.
    guard seal.check == state.identity?.secret.check, let key = seal.controlKeys.first?.publicKey.der else { return nil }
    if key != loggedKey { return key }
    // Remember that the log is up to date, so that the key is not derived again at each call.
    announcedSecret = seal.check
    return nil
  }
}
