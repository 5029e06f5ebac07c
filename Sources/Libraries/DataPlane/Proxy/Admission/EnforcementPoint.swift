import Networking
import SnapshotModel
import Traffic

/// A place at which admission steps run. A request may pass several: a gateway, its route, then a workload or the mesh's edge.
struct EnforcementPoint {
  enum Kind {
    /// An index into the snapshot's gateway listeners.
    case gateway(Int)
    /// The calling workload, whose filters see its requests to this port.
    case outbound(port: UInt16)
    /// The route of a request to this port.
    case route(port: UInt16)
    case workload(InboundTarget)
    case egress(EgressAdmission)

    /// No endpoint has been picked yet, so a refusal is final.
    var isBeforeUpstream: Bool {
      switch self {
      case .gateway, .outbound, .route: true
      case .workload, .egress: false
      }
    }
  }

  let kind: Kind
  /// The serving state that `kind` indexes into. It is newer than the call's if the workload registered after the call began.
  let state: ServingState

  init(_ kind: Kind, in state: ServingState) {
    self.kind = kind
    self.state = state
  }

  /// The workload that enforces here, and in whose name authorizers are asked: an index into the state's local workloads.
  func localWorkload(calledBy source: Int?) -> Int? {
    switch kind {
    case .gateway(let index): state.snapshot.gateways[index].localWorkload
    case .workload(let target): target.localWorkload
    case .outbound, .route, .egress: source
    }
  }

  /// Builds the call's attributes for the policies of this enforcement point.
  func call(
    _ request: InboundRequest?, of subject: some AdmissionSubject, claims: VerifiedClaims?
  ) -> InboundCall<InboundRequest> {
    let caller = subject.downstream
    let source = subject.sourceLocal
    switch kind {
    case .workload(let target): return subject.state.call(request, from: caller, source, to: target, of: state, claims)
    case .egress(let egress):
      let address = IPAddress(egress.host)?.unmapped.bytes ?? []
      return subject.state.call(request, from: caller, source, to: (address, egress.port), claims)
    case .gateway:
      guard let caller else { preconditionFailure("a gateway has clients") }
      return state.gatewayCall(request, from: caller, serverName: subject.serverName, claims)
    case .outbound(let port), .route(let port):
      if let caller, caller.port.isGateway { return state.gatewayCall(request, from: caller, claims) }
      // No endpoint has been picked, so the destination has no address.
      return state.call(request, from: caller, source, to: ([], port), claims)
    }
  }
}

extension DecisionTrace.Place {
  init(_ point: EnforcementPoint, calledBy source: Int?) {
    self.init(localWorkload: point.localWorkload(calledBy: source) ?? -1, port: 0, isGateway: false, state: point.state)
    switch point.kind {
    case .gateway(let index):
      port = state.snapshot.gateways[index].port
      isGateway = true
    case .workload(let target): port = target.port
    case .egress(let egress):
      port = egress.port
      service = egress.service
    case .outbound(let called), .route(let called): port = called
    }
  }
}
