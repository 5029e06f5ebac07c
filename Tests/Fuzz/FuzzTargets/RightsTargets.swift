import Consensus
import Membership
import Networking
import Primitives

@testable import ActorCluster
@testable import Cluster
@testable import KubernetesAPI

func fuzzBorrowedSecrets(_ bytes: [UInt8]) {
  guard let secrets = try? FetchedSecret.all(inFile: bytes) else { return }
  let again = try? FetchedSecret.all(inFile: FetchedSecret.file(of: secrets))
  promise(again == secrets, "borrowed Secrets are read back as they are written")
}

/// Any text as an entry of a worker node's grant, and as the URN in the certificate of a kubeconfig.
func fuzzRightsText(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  if let entry = WorkerGrant.Entry(parsing: text) {
    promise(WorkerGrant.Entry(parsing: entry.description) == entry, "an entry is read back from its text")
  }
  let urn = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
  if let credential = APICredential(urn: urn) { promise(credential.urn == urn, "a credential has one URN") }
}

/// Any bytes as a datagram in a cluster with worker nodes. The receiver knows a key of the sender `n2`.
func fuzzPairGossip(_ bytes: [UInt8]) {
  let (cluster, sender) = fixture { (try DNSLabel("fuzz"), try NodeName("n2")) }
  let receiver = GossipSeal(joinSecret: nil, cluster: cluster, life: 1)
  receiver.provenSender = fixture { try NodeName("n1") }
  let pairs = PairKeys(cluster: cluster, authority: .generate())
  receiver.pairCipher = pairs.cipher(for:)
  let command = ControlCommand.addTrustAnchor(node: sender, certificate: senderAuthority)
  var state = ControlState()
  let entry = LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded()))
  _ = try? state.apply(entry)
  pairs.update(state.trust.anchors)
  promise(pairs.cipher(for: sender) != nil, "the fixture has a key of the sender")
  promise(receiver.open(bytes[...]) == nil, "what was not sealed is not opened")
}

private let senderAuthority: [UInt8] = fixture {
  try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: NodeName("n2"), now: 1_800_000_000, lifetime: 100)
    .certificate.der
}
