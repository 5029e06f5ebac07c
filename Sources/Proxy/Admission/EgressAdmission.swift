import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// A call that leaves the mesh for a service which policies are written for. The node of its client decides about it: no workload behind
/// the service would ask them.
final class EgressAdmission {
  /// Who calls, an index into the state's local workloads.
  let source: Int?
  /// An index into the snapshot's services.
  let service: Int
  let policies: InboundPolicies
  /// The call's own.
  let state: ServingState
  private let address: (host: String, port: UInt16)
  /// Of the request's token.
  fileprivate(set) var claims: VerifiedClaims?
  /// Authorizers that have agreed to it, in the order in which the policies ask them.
  private var agreed = 0
  private(set) var isAdmitted = false
  /// What the policies ask to be kept of their decision on a connection.
  private(set) var trace: DecisionTrace?

  /// Nil where nothing is asked, and for addresses that clients name themselves.
  init?(of source: Int?, to service: Int?, at host: String, _ port: UInt16, in state: ServingState) {
    guard let service, let policies = state.egressPolicies?.policies(forService: service) else { return nil }
    self.source = source
    self.service = service
    self.policies = policies
    self.state = state
    address = (host, port)
  }

  func leads(to host: String, _ port: UInt16) -> Bool { address == (host, port) }

  /// Whether the request outside is another than the one that has come.
  var changesRequest: Bool { policies.verifiesTokens || policies.hasExternalAuthorization }

  func agree(to question: Admission.Question) {
    if case .authorizer(_, let number) = question { agreed = number + 1 }
  }

  func call(_ request: InboundRequest?, from caller: DownstreamConnectionInfo?, _ worker: Worker) -> InboundCall<InboundRequest>
  {
    let ip = IPAddress(address.host)?.unmapped.bytes ?? []
    return worker.call(request, from: caller, source, to: (ip, address.port), in: state, claims)
  }

  /// Who has to be asked first, or why the call is refused at once.
  fileprivate func question(about request: InboundRequest?, from caller: DownstreamConnectionInfo?, _ worker: Worker)
    -> Admission?
  {
    guard policies.hasExternalAuthorization else { return nil }
    let call = call(request, from: caller, worker)
    var first = policies.question(from: agreed, about: call)
    // Authorizers are asked in the name of a workload.
    if source == nil, case .undecided(.authorizer(let authorizer, _)) = first {
      first = .refused(Admission.Refusal(.authorizerUnavailable(policy: "\(authorizer.service)")))
    }
    if case .refused = first { trace = worker.trace(first ?? .admitted, by: policies, at: place) { call } }
    return first
  }

  fileprivate func decide(about request: InboundRequest?, from caller: DownstreamConnectionInfo?, _ worker: Worker) -> Admission
  {
    let call = call(request, from: caller, worker)
    let admission = Admission(
      ofRequest: request != nil, by: policies, within: nil, at: worker.loop.now, draws: &worker.draws
    ) { call }
    trace = worker.trace(admission, by: policies, at: place) { call }
    isAdmitted = admission == .admitted
    return admission
  }

  var place: DecisionTrace.Place {
    var place = DecisionTrace.Place(localWorkload: source ?? -1, port: address.port, isGateway: false, state: state)
    place.service = service
    return place
  }
}

extension Worker {
  /// - Parameter head: becomes what may be seen of the request outside.
  func admit(_ head: inout RequestHead, from caller: DownstreamConnectionInfo?, on departure: EgressAdmission) -> Admission {
    if let first = departure.question(about: InboundRequest(head), from: caller, self) { return first }
    if departure.policies.verifiesTokens {
      do throws(Admission.Refusal) { departure.claims = try authenticate(&head, by: departure.policies) } catch {
        return .refused(error)
      }
    }
    return departure.decide(about: InboundRequest(head), from: caller, self)
  }

  func admit(connectionFrom caller: DownstreamConnectionInfo, on departure: EgressAdmission) -> Admission {
    departure.question(about: nil, from: caller, self) ?? departure.decide(about: nil, from: caller, self)
  }
}
