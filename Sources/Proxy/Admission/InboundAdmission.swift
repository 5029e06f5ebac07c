import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One call at a workload of this node, from its admission to its end. The address of the application is known only by it, so no
/// call gets there that was not received.
struct InboundAdmission {
  let target: InboundTarget
  /// Nil where the application is called without limits.
  let limits: ApplicationLimits?
  /// Set where it was called as something outside the mesh.
  let addressed: AddressedCall?
  /// A workload that leaves is waited for until it has nothing more to do.
  private let activity: WorkloadActivity
  /// Set where the workload came after the call had begun: the call's own state does not know it.
  fileprivate let newer: ServingState?
  /// Why the workload has refused it.
  private(set) var refusal: ResponseFlags = []
  /// By a policy, not for want of room.
  private(set) var isDenied = false
  /// Of the request's token.
  fileprivate(set) var claims: VerifiedClaims?
  /// What its policies ask to be kept of their decision.
  private(set) var trace: DecisionTrace?
  /// Of a sampled request.
  fileprivate(set) var span: TraceSpan?
  /// Authorizers that have agreed to it, in the order in which its policies ask them.
  private(set) var agreed = 0
  private(set) var isWithinLimits = false
  /// Every authorizer, filter and policy has let the request pass. Only then may another try skip them.
  var hasPassed = false
  /// Only where filters of the workload apply to the request.
  fileprivate(set) var filters: InboundFilters?
  /// The call's present share of the limits.
  private var share = Share.nothing

  private enum Share { case nothing, request, connection }

  fileprivate init(_ target: InboundTarget, _ addressed: AddressedCall?, in state: ServingState) {
    self.target = target
    self.addressed = addressed
    limits = target.cluster.map { state.applicationLimits[$0] }
    activity = state.activity[target.localWorkload]
    newer = target.isNew ? state : nil
    activity.began()
  }

  /// Where the application listens.
  func application(in state: ServingState) -> (host: String, port: UInt16) {
    let snapshot = (newer ?? state).snapshot
    if let index = target.cluster, let endpoint = snapshot.inbound[index].endpoints.first {
      return (endpoint.address, endpoint.port)
    }
    return (snapshot.localWorkloads[target.localWorkload].address, target.port)
  }

  /// The pool's key for connections to an application with limits, the same for all ways in.
  var sharedKey: UInt64? { limits == nil || addressed?.isUsual == false ? nil : target.endpoint }

  /// The workload in another state, an index into its local workloads; nil when it is gone.
  func localWorkload(in state: ServingState) -> Int? { state.activity.firstIndex { $0 === activity } }

  /// Where authorizers are asked for the workload.
  func place(in state: ServingState) -> PendingCheck.Place { .workload(target, newer ?? state) }

  mutating func agree(to question: Admission.Question) {
    switch question {
    case .authorizer(_, let number): agreed = number + 1
    case .limits: isWithinLimits = true
    case .filters(let phase): filters?.passed = phase
    }
  }
  mutating func refuse(with refusal: Admission.Refusal) {
    self.refusal = refusal.answer.flags
    isDenied = refusal.isDenial
  }

  /// Gives back what the call takes of the limits, for as long as it waits for a connection.
  mutating func releaseShare() {
    switch share {
    case .nothing: return
    case .request: limits?.load.endRequest()
    case .connection: limits?.load.closedConnection()
    }
    share = .nothing
  }

  /// A request that was admitted before goes on after that, unless others have all that the application may have.
  mutating func admitAgain() -> Admission {
    guard let limits, share == .nothing else { return .admitted }
    let admission = Admission(ofRequestWithin: limits)
    if admission == .admitted { share = .request } else { refusal = .upstreamOverflow }
    return admission
  }

  /// Once for each.
  mutating func end() {
    releaseShare()
    activity.ended()
  }

  /// Takes note of a call that is refused before its policies could decide.
  fileprivate mutating func refuse(
    _ admission: Admission, by policies: InboundPolicies, of own: ServingState, _ worker: Worker,
    _ call: () -> InboundCall<InboundRequest>
  ) {
    guard case .refused(let refusal) = admission else { return }
    refuse(with: refusal)
    trace = worker.trace(admission, by: policies, at: DecisionTrace.Place(target, in: own), call)
  }

  fileprivate mutating func admit(
    isRequest: Bool, by policies: InboundPolicies?, of own: ServingState, _ worker: Worker,
    _ call: () -> InboundCall<InboundRequest>
  ) -> Admission {
    let admission = Admission(
      ofRequest: isRequest, by: policies, within: limits, at: worker.loop.now, draws: &worker.draws, call)
    switch admission {
    case .admitted: if limits != nil { share = isRequest ? .request : .connection }
    case .refused(let refusal): refuse(with: refusal)
    case .undecided: break
    }
    trace = worker.trace(admission, by: policies, at: DecisionTrace.Place(target, in: own), call)
    return admission
  }
}

extension Worker {
  /// The one way into a workload of this node, whatever port or hop a call came by: after the call's rewrites and the choice of
  /// the workload, before its application hears of it.
  ///
  /// - Parameters:
  ///   - head: becomes what the application may see of the request.
  ///   - source: of this node, an index into the state's local workloads.
  ///   - state: the call's own.
  ///   - inboundAdmission: set whether the call is admitted or refused; its holder has to `end` it.
  func receive(
    _ head: inout RequestHead, from caller: DownstreamConnectionInfo?, _ source: Int?, to target: InboundTarget,
    by addressed: AddressedCall? = nil,
    in state: ServingState, as inboundAdmission: inout InboundAdmission?
  ) -> Admission {
    let own = target.isNew ? self.state : state
    let span = state.traces || own.traces ? beginServerSpan(&head, at: target, of: own) : nil
    let policies = own.policies(at: target)
    guard policies != nil || target.cluster != nil || own.filters != nil else {
      inboundAdmission = InboundAdmission(target, addressed, in: own)
      if span != nil { inboundAdmission?.span = span }
      return .admitted
    }
    var new = InboundAdmission(target, addressed, in: own)
    new.span = span
    if own.filters != nil { new.filters = InboundFilters(at: target, in: own) }
    defer { inboundAdmission = new }
    return decide(&head, from: caller, source, by: policies, of: own, in: state, as: &new)
  }

  /// Goes on with a request that an authorizer has agreed to.
  func receiveAgain(
    _ head: inout RequestHead, from caller: DownstreamConnectionInfo?, _ source: Int?, in state: ServingState,
    as inboundAdmission: inout InboundAdmission?
  ) -> Admission {
    guard var waiting = inboundAdmission else { return .refused(Admission.Refusal(.notProcessed)) }
    // That was the last question.
    if waiting.isWithinLimits || waiting.filters?.passed == .admitted { return .admitted }
    defer { inboundAdmission = waiting }
    let own = waiting.newer ?? state
    return decide(
      &head, from: caller, source, by: own.policies(at: waiting.target), of: own, in: state, as: &waiting)
  }

  private func decide(
    _ head: inout RequestHead, from caller: DownstreamConnectionInfo?, _ source: Int?, by policies: InboundPolicies?,
    of own: ServingState,
    in state: ServingState, as inboundAdmission: inout InboundAdmission
  ) -> Admission {
    let target = inboundAdmission.target
    defer { if policies != nil { inboundRequest.letGo() } }
    if let policies {
      // A caller that is refused for want of a certificate reaches no filter.
      if inboundAdmission.filters != nil,
        policies.demandsIdentity(of: call(nil, from: caller, source, to: target, of: own, in: state))
      {
        inboundAdmission.filters = nil
      }
      if policies.hasExternalAuthorization, inboundAdmission.filters?.passed == nil {
        let call = call(InboundRequest(head), from: caller, source, to: target, of: own, in: state)
        if let first = policies.question(from: inboundAdmission.agreed, about: call) {
          inboundAdmission.refuse(first, by: policies, of: own, self) { call }
          return first
        }
      }
      if policies.verifiesTokens, inboundAdmission.filters?.isAtTokens ?? true {
        do throws(Admission.Refusal) { inboundAdmission.claims = try authenticate(&head, by: policies) } catch {
          inboundAdmission.refuse(with: error)
          return .refused(error)
        }
      }
    }
    if let phase = inboundAdmission.filters?.duePhase, phase != .admitted { return .undecided(.filters(phase)) }
    let claims = inboundAdmission.claims
    let peer = caller?.identity ?? source.map { state.localPeers[$0].identity }
    let undecided = policies?.admitsByIndex(head, from: peer, toPort: target.port) == true ? nil : policies
    let admission = inboundAdmission.admit(isRequest: true, by: undecided, of: own, self) {
      call(hold(head), from: caller, source, to: target, of: own, in: state, claims)
    }
    guard let limits = policies?.limits, case .admitted = admission else { return admission }
    let question = limits.question(
      about: head, call(hold(head), from: caller, source, to: target, of: own, in: state), at: target, in: own)
    guard let question else { return .admitted }
    switch verdict(on: question, for: target.localWorkload, in: own) {
    case .goesOn?: return .admitted
    case .refused(let refusal)?:
      inboundAdmission.refuse(with: refusal)
      return .refused(refusal)
    case nil: return .undecided(.limits(question))
    }
  }

  /// The same for an opaque connection.
  func receive(
    connectionFrom caller: DownstreamConnectionInfo, _ source: Int?, to target: InboundTarget,
    by addressed: AddressedCall? = nil,
    in state: ServingState, as inboundAdmission: inout InboundAdmission?
  ) -> Admission {
    let own = target.isNew ? self.state : state
    let policies = own.policies(at: target)
    guard policies != nil || target.cluster != nil else {
      inboundAdmission = InboundAdmission(target, addressed, in: own)
      return .admitted
    }
    var new = InboundAdmission(target, addressed, in: own)
    defer { inboundAdmission = new }
    return decide(connectionFrom: caller, source, by: policies, of: own, in: state, as: &new)
  }

  func receiveAgain(
    connectionFrom caller: DownstreamConnectionInfo, _ source: Int?, in state: ServingState,
    as inboundAdmission: inout InboundAdmission?
  ) -> Admission {
    guard var waiting = inboundAdmission else { return .refused(Admission.Refusal(.notProcessed)) }
    defer { inboundAdmission = waiting }
    let own = waiting.newer ?? state
    return decide(
      connectionFrom: caller, source, by: own.policies(at: waiting.target), of: own, in: state, as: &waiting)
  }

  private func decide(
    connectionFrom caller: DownstreamConnectionInfo, _ source: Int?, by policies: InboundPolicies?, of own: ServingState,
    in state: ServingState,
    as inboundAdmission: inout InboundAdmission
  ) -> Admission {
    let target = inboundAdmission.target
    let call = { self.call(nil, from: caller, source, to: target, of: own, in: state) }
    if let policies, policies.hasExternalAuthorization,
      let first = policies.question(from: inboundAdmission.agreed, about: call())
    {
      inboundAdmission.refuse(first, by: policies, of: own, self, call)
      return first
    }
    return inboundAdmission.admit(isRequest: false, by: policies, of: own, self, call)
  }

  /// Whether the workload's own policies change requests on their way to the application.
  func changesRequests(to target: InboundTarget, in state: ServingState) -> Bool {
    if (target.isNew ? self.state : state).filters != nil { return true }
    guard let policies = (target.isNew ? self.state : state).policies(at: target) else { return false }
    return policies.verifiesTokens || policies.hasExternalAuthorization
  }

  func authenticate(_ head: inout RequestHead, by policies: InboundPolicies) throws(Admission.Refusal) -> VerifiedClaims? {
    defer { if let source = verifiedTokens.takeLacking() { tell(lackOfKeyIn: source) } }
    return try policies.authenticate(&head, at: wallClockMilliseconds() / 1000, &verifiedTokens)
  }

  private func tell(lackOfKeyIn source: TokenRule.KeySource) {
    if case .inline = source { return }
    if let last = missedKeys[source], loop.now - last < ProxyLimits.missedKeyPause { return }
    missedKeys[source] = loop.now
    missesKey(source)
  }

  /// The port that an endpoint of this node is; nil when its workload has left.
  ///
  /// - Parameter service: the one that was called.
  func target(of endpoint: Endpoint, for service: Int?, in state: ServingState) -> InboundTarget? {
    if let known = state.target(of: endpoint, for: service) { return known }
    // It came after the call had begun.
    var target = SocketAddress(endpoint: endpoint.address, port: endpoint.port).flatMap { self.state.inboundTargets.at($0) }
    target?.isNew = true
    // Services are counted as the call's own state numbers them.
    target?.service = service
    return target
  }
}
