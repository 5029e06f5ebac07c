import ACME
import Cluster
import Consensus
import HTTPClient
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Transport

/// The parts of a node that ordering certificates works with.
public struct OrderingNode: Sendable {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let snapshots: SnapshotPublisher
  let secrets: SecretBorrower
  let proxy: ProxyRuntime
  let http: HTTPClient
  let reach: ObjectReach
  /// Programs by `solverName`.
  let hooks: [String: String]
  let clock: WallClock
  let tell: @Sendable (Notice) -> Void

  public init(
    cluster: ClusterRuntime, system: SocketActorSystem, snapshots: SnapshotPublisher, secrets: SecretBorrower,
    proxy: ProxyRuntime,
    http: HTTPClient, reach: ObjectReach, hooks: [String: String], clock: WallClock,
    tell: @escaping @Sendable (Notice) -> Void
  ) {
    (self.cluster, self.system, self.snapshots, self.secrets, self.proxy) = (cluster, system, snapshots, secrets, proxy)
    (self.http, self.reach, self.hooks, self.clock, self.tell) = (http, reach, hooks, clock, tell)
  }

  var loop: EventLoop { cluster.links.loop }
  var configuration: ConfigurationClient { ConfigurationClient(cluster: cluster, system: system) }

  /// - Parameter host: that the issuer calls.
  func addressRule(of issuer: ObjectKey, calling host: String) async -> AddressRule {
    await reach.rule(ofIssuerIn: issuer.kind == .clusterIssuer ? nil : issuer.namespace, calling: host)
  }

  func addresses(of host: String) async -> [IPAddress] {
    if let address = IPAddress(host) { return [address] }
    let (answers, sink) = AsyncStream.makeStream(of: [IPAddress].self)
    proxy.lookUp(host) { sink.yield($0) }
    let timer = Task {
      try? await Task.sleep(for: OrderLimits.questionTime)
      sink.finish()
    }
    defer { timer.cancel() }
    for await answer in answers { return answer }
    return []
  }

  /// Writes records, and perhaps a Secret, in one entry, unless one of them has changed since `control`: a former holder of the role
  /// can then overwrite nothing. It tries for as long as this node holds the role, since repeating a step may cost an order.
  ///
  /// - Parameter records: nil deletes.
  /// - Returns: why the Secret is refused.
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
        let reply = try await configuration.submit(change, deadline: .now + OrderLimits.clusterTime)
        if cluster.view.control.meetsPreconditions(of: auxiliary) || !reply.isAccepted {
          try await configuration.reachDecided(deadline: .now + OrderLimits.clusterTime, includingAuxiliary: true)
        }
        let refusal = reply.findings.first { $0.severity == .error && $0.code != Finding.Code.conflict }?.reason
        guard let refusal, secret == nil else { return refusal }
        throw MeshError(.invalid, refusal)
      } catch {
        if pauses.isReset, !Task.isCancelled { tell(.bad("the state of a certificate's order cannot be stored: \(error)")) }
        try? await Task.sleep(for: pauses.next())
      }
    } while !Task.isCancelled && cluster.view.control.roles[.certificateAuthority].holder == cluster.local.name
    return nil
  }
}

extension ACMEProblem {
  init(_ error: any Error) { self = error as? ACMEProblem ?? ACMEProblem("\(error)") }
}
