import ACME
import Cluster
import Consensus
import FeatureSupport
import HTTPClient
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Transport

/// The dependencies that a node needs to order ACME certificates.
package struct OrderingNode: Sendable {
  package typealias LookUp = @Sendable (_ name: String, _ answer: @escaping @Sendable ([IPAddress]) -> Void) -> Void

  let cluster: any ClusterAccess
  let loop: EventLoop
  let lookUp: LookUp
  let http: HTTPClient
  let allowlist: EgressAllowlist
  /// The DNS-01 hook programs, keyed by `solverName`.
  let hooks: [String: String]
  let tell: @Sendable (Notice) -> Void

  package init(
    cluster: any ClusterAccess, loop: EventLoop, lookUp: @escaping LookUp, http: HTTPClient, allowlist: EgressAllowlist,
    hooks: [String: String], tell: @escaping @Sendable (Notice) -> Void
  ) {
    self.cluster = cluster
    self.loop = loop
    self.lookUp = lookUp
    self.http = http
    self.allowlist = allowlist
    self.hooks = hooks
    self.tell = tell
  }

  var clock: WallClock { cluster.clock }

  /// The nodes whose gateways do not serve the Raft entry in time, except dead ones, which no validation reaches.
  func lagging(_ nodes: [NodeName], behind entry: UInt64) async -> [NodeName] {
    let deadline = ContinuousClock.now + OrderLimits.clusterTime
    let answers = await askAll(nodes) { name in
      while ContinuousClock.now < deadline, !Task.isCancelled {
        let serves = try? await cluster.call(ChallengeActor.self, on: name, within: ContinuousClock.now.duration(to: deadline))
        {
          try await $0.serve(entry)
        }
        if serves == true || cluster.view.member(name)?.state.isLive != true { return true }
        try? await Task.sleep(for: .milliseconds(50))
      }
      return false
    }
    return answers.filter { !$0.value }.map(\.key)
  }

  /// The addresses to which the issuer may connect when it calls `host`.
  func addressRule(of issuer: ObjectKey, calling host: String) async -> AddressRule {
    await allowlist.rule(ofIssuerIn: issuer.kind == .clusterIssuer ? nil : issuer.namespace, calling: host)
  }

  func addresses(of host: String) async -> [IPAddress] {
    if let address = IPAddress(host) { return [address] }
    return await lookUpAddresses(of: host, by: lookUp, within: OrderLimits.questionTime) ?? []
  }

  /// Writes records, and perhaps a Secret, in one entry, unless one of them has changed since `control`: a former holder of the role
  /// can then overwrite nothing. It tries for as long as this node holds the role, since repeating a step may cost an order.
  ///
  /// - Parameter records: the new bytes of each record. A nil value deletes the record.
  /// - Returns: the reason if the Secret is refused, otherwise nil.
  @discardableResult
  func write(_ records: [RecordKey: [UInt8]?], _ secret: IssuedSecrets.Document? = nil, over control: ControlState) async
    -> String?
  {
    var auxiliary = AuxiliaryChange()
    for (key, bytes) in records.sorted(by: { $0.key < $1.key }) {
      auxiliary.preconditions[key] = control.version(of: key)
      if let bytes { auxiliary.puts.append(ObjectPut(key: key, bytes: bytes)) } else { auxiliary.deletes.append(key) }
    }
    if let secret { auxiliary.preconditions[RecordKey(secret.key)] = control.version(of: RecordKey(secret.key)) }
    var change = ConfigChange(.apply(secret.map { [$0.source] } ?? [], isStrict: false), author: "\(cluster.local.name): ACME")
    change.auxiliary = auxiliary
    var pauses = OrderLimits.polling
    repeat {
      do {
        let reply = try await cluster.submit(change, deadline: .now + OrderLimits.clusterTime)
        // Preconditions that still hold here show that this node has not applied the entry yet.
        let isViewBehind: Bool = cluster.view.control.meetsPreconditions(of: auxiliary)
        if isViewBehind || !reply.isAccepted {
          try await cluster.catchUp(deadline: .now + OrderLimits.clusterTime)
        }
        let refusal = reply.findings.first { $0.severity == .error && $0.code != Finding.Code.conflict }?.reason
        guard let refusal else { return nil }
        if secret != nil { return refusal }
        // Without a Secret the caller cannot act on a refusal, so it is retried like any other error.
        throw MeshError(.invalid, refusal)
      } catch {
        if pauses.isReset, !Task.isCancelled { tell(.bad("the state of a certificate's order cannot be stored: \(error)")) }
        try? await Task.sleep(for: pauses.next())
      }
    } while !Task.isCancelled && cluster.holds(.certificateAuthority)
    return nil
  }
}

extension ACMEProblem {
  init(_ error: any Error) { self = error as? ACMEProblem ?? ACMEProblem("\(error)") }
}
