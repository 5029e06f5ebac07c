import Cluster
import Consensus
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Decides which Secrets of a revision a worker node may have. Both the requesting and the serving node use it.
package struct SecretCatalog: Sendable {
  package let revision: LogIndex
  private var secrets: [RecordKey: (record: ObjectRecord, secret: Secret)] = [:]
  private let uses: SecretUses

  /// - Parameter decoded: a copy of the publisher's, so that nothing is decoded twice.
  package init(_ control: ControlState, _ decoded: consuming DecodedObjects, _ seal: SecretSeal) {
    revision = control.revision
    for stored in decoded.objects([.secret], of: control, secrets: seal) {
      guard case .secret(let secret) = stored.object.spec, let record = control.objects[RecordKey(stored.key)] else { continue }
      secrets[RecordKey(stored.key)] = (record, secret)
    }
    uses = SecretUses(secrets.isEmpty ? [] : decoded.objects(SecretUses.kinds, of: control, secrets: seal))
  }

  func contains(_ key: RecordKey) -> Bool { secrets[key] != nil }

  /// The Secrets whose CA certificates every node needs and is allowed to read.
  var authorities: Set<RecordKey> {
    Set(uses.authorities.map { RecordKey($0) } + [OperatorCA.secret]).filter { secrets[$0] != nil }
  }

  /// Returns the Secrets that a workload uses, divided into those that its node may have and those that need a wider grant.
  ///
  /// A worker node sets the labels of its workloads itself, and declares which workloads are gateways, so neither claim can be
  /// trusted. If a workload uses a Secret only because of such a claim, the node needs a grant for the Secret's whole
  /// namespace. Under that grant the node could run any workload of the namespace anyway.
  func secrets(
    of workload: WorkloadRecord, hosts: [String], under grant: WorkerGrant?
  ) -> (granted: Set<RecordKey>, withheld: Set<RecordKey>) {
    let used = Set(uses.secrets(of: workload, hosts: hosts).map { RecordKey($0) })
      .filter { secrets[$0] != nil && $0 != OperatorCA.secret }
    let wholeNamespaces = grant?.entries.filter { $0.account == nil }.map(\.namespace.string) ?? []
    let usedByAllWorkloads = uses.secrets(ofAllIn: workload.namespace).map { RecordKey($0) }
    let granted = used.filter { wholeNamespaces.contains($0.namespace) || usedByAllWorkloads.contains($0) }
    return (granted, used.subtracting(granted))
  }

  /// Whether a worker node's gateway may have the key of a login's cookies, with which it can pass as any user.
  ///
  /// - Parameter policy: `namespace/name`.
  func grantsLogin(_ policy: String, to gateway: WorkloadRecord, hosts: [String], under grant: WorkerGrant?) -> Bool {
    let wholeNamespaces: [String] = grant?.entries.filter { $0.account == nil }.map(\.namespace.string) ?? []
    return uses.logins(of: gateway, hosts: hosts).contains { login in
      "\(login.key.namespace)/\(login.key.name)" == policy
        && ([login.key] + login.secrets).allSatisfy { wholeNamespaces.contains($0.namespace) }
    }
  }

  /// Runs on a control node, and returns a Secret's values for a worker node; nil if it is missing or an unusable CA.
  ///
  /// - Parameter now: seconds since 1970.
  func lend(_ key: RecordKey, isWhole: Bool, now: Int64) -> FetchedSecret? {
    guard let (record, secret) = secrets[key] else { return nil }
    var values = uses.isOfLogin(namespace: key.namespace, name: key.name) ? secret.data : secret.usedValues
    if key == OperatorCA.secret {
      guard let authority = try? OperatorCA(files: secret.data, now: now) else { return nil }
      values = authority.publicFiles
    } else if !isWhole {
      // Re-encode the certificates, since their PEM file may also contain a private key.
      let text: [UInt8] = secret.authorities ?? []
      let certificates: [Certificate] = (try? Certificate.parse(pem: text)) ?? []
      values = ["ca.crt": certificates.flatMap(\.pem) + PEMText(text).text(of: .revocationList)]
    }
    return FetchedSecret(key, record, isWhole: isWhole, values: values)
  }
}
