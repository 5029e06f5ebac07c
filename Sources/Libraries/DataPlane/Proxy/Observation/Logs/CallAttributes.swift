import Primitives
import SnapshotModel
import Telemetry

/// The attributes of a finished request, for evaluating expressions.
struct ExchangeAttributes: CallAttributes {
  private let exchange: Exchange
  private let values: ExchangeValues

  init(_ exchange: Exchange) {
    self.exchange = exchange
    let notes = exchange.info.notes
    values = ExchangeValues(exchange: exchange, response: notes?.response, trailers: notes?.trailers, isLogged: true)
  }

  init(_ values: ExchangeValues) {
    exchange = values.exchange
    self.values = values
  }

  func append(_ command: CommandOperator, to out: inout [UInt8]) { values.append(command, to: &out) }

  func value(of fact: CallFact) -> AttributeValue {
    switch fact {
    case .responseCode: return .int(Int64(exchange.info.status))
    case .responseFlags: return .int(Int64(exchange.info.flags.rawValue))
    case .isMutualTLS: return .bool(exchange.caller.peer != nil)
    case .isInbound: return .bool(exchange.peers.sourceLocal == nil)
    case .source(let fact):
      return exchange.snapshot.value(of: fact, workload: exchange.peers.source, proven: exchange.caller.peer?.identity)
    case .destination(let fact):
      let workload = exchange.lease.endpoint?.workload ?? exchange.peers.destination
      return exchange.snapshot.value(of: fact, workload: workload, proven: nil)
    case .service(let fact):
      let routed = exchange.routing.cluster.flatMap { index in
        exchange.snapshot.clusters.indices.contains(index) ? exchange.snapshot.clusters[index].service : nil
      }
      return exchange.snapshot.value(of: fact, service: routed ?? exchange.peers.inbound?.service)
    case .filterValue(let value, let isOfServer): return FilterValues(exchange, isOfServer: isOfServer).attribute(value)
    }
  }
}

/// The attributes of a finished opaque connection, for evaluating expressions.
struct ConnectionAttributes: CallAttributes {
  private let forwarding: TCPForwarding

  init(_ forwarding: TCPForwarding) { self.forwarding = forwarding }

  func append(_ command: CommandOperator, to out: inout [UInt8]) { TCPValues(forwarding: forwarding).append(command, to: &out) }

  func value(of fact: CallFact) -> AttributeValue {
    let snapshot = forwarding.snapshot
    switch fact {
    case .responseCode: return forwarding.answer.map { .int(Int64($0.status)) } ?? .missing
    case .responseFlags: return .int(Int64(forwarding.flags.rawValue))
    case .isMutualTLS: return .bool(forwarding.caller.peer != nil)
    case .isInbound: return .bool(forwarding.routeInput.sourceLocal == nil)
    case .source(let fact):
      return snapshot.value(of: fact, workload: forwarding.routeInput.source, proven: forwarding.caller.peer?.identity)
    case .destination(let fact):
      let own = forwarding.loggedEnds.server.map { snapshot.localWorkloads[$0].workload }
      return snapshot.value(of: fact, workload: forwarding.endpoint?.workload ?? own, proven: nil)
    case .service(let fact): return snapshot.value(of: fact, service: forwarding.calledService)
    case .filterValue: return .missing
    }
  }
}

/// A client's connection, of which no request has been read yet.
struct CallerAttributes: CallAttributes {
  private let caller: DownstreamConnectionInfo
  private let worker: Worker

  init(_ caller: DownstreamConnectionInfo, _ worker: Worker) {
    self.caller = caller
    self.worker = worker
  }

  func append(_ command: CommandOperator, to out: inout [UInt8]) {
    if case .requestedServerName = command { return caller.appendServerName(to: &out) }
    _ = caller.append(command, random: &worker.random, to: &out)
  }

  func value(of fact: CallFact) -> AttributeValue {
    let snapshot = worker.state.snapshot
    let target = caller.ownTarget(in: worker.state)
    func workload(_ local: Int?) -> WorkloadIndex? {
      local.flatMap { snapshot.localWorkloads.indices.contains($0) ? snapshot.localWorkloads[$0].workload : nil }
    }
    switch fact {
    case .responseCode, .responseFlags, .filterValue: return .missing
    case .isMutualTLS: return .bool(caller.peer != nil)
    case .isInbound: return .bool(target != nil)
    case .source(let fact):
      let named = caller.sourceKey.flatMap { snapshot.workloads.index(ofKey: $0) }
      let source = target == nil ? workload(caller.port.localWorkload) : named
      return snapshot.value(of: fact, workload: source, proven: caller.peer?.identity)
    case .destination(let fact): return snapshot.value(of: fact, workload: workload(target?.localWorkload), proven: nil)
    case .service(let fact): return snapshot.value(of: fact, service: target?.service)
    }
  }
}

extension MeshSnapshot {
  /// - Parameter proven: the identity in the peer's certificate, where the workload itself is not known.
  fileprivate func value(of fact: WorkloadFact, workload: WorkloadIndex?, proven: SPIFFEID?) -> AttributeValue {
    guard let workload, workloads.indices.contains(workload) else {
      switch fact {
      case .principal: return proven.map { .string($0.description) } ?? .missing
      case .namespace: return proven?.workload.map { .string($0.namespace) } ?? .missing
      default: return .missing
      }
    }
    let facts = workloads[workload]
    switch fact {
    case .name: return .string(facts.name)
    case .namespace: return .string(facts.namespace)
    case .node: return .string(facts.node.string)
    case .serviceAccount: return .string(facts.serviceAccount)
    case .principal: return .string(facts.principal)
    case .app: return .string(facts.app)
    case .version: return .string(facts.version)
    case .canonicalService: return .string(facts.canonicalService)
    case .canonicalRevision: return .string(facts.canonicalRevision)
    case .cluster: return .string(settings.cluster)
    case .trustDomain: return .string(String(facts.principal.trimmingPrefix("spiffe://").prefix { $0 != "/" }))
    case .label(let name): return facts.labels[name].map { .string($0) } ?? .missing
    }
  }

  fileprivate func value(of fact: ServiceFact, service: Int?) -> AttributeValue {
    guard let service, services.indices.contains(service) else { return .missing }
    switch fact {
    case .host: return .string(services[service].host)
    case .name: return .string(services[service].name)
    case .namespace: return .string(services[service].namespace)
    }
  }
}
