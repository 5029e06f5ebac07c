import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// The question to an authorizer outside the proxy whether a call may go on, from the moment it comes up to the answer.
final class PendingCheck {
  /// Who asks.
  enum Place {
    /// The workload that the call is for; the state knows it.
    case workload(InboundTarget, ServingState)
    /// An index into the state's gateway listeners.
    case gateway(Int, ServingState)
    /// The node of a client whose call leaves the mesh.
    case leaving(EgressAdmission)
    /// The route that the request takes, which names the authorizer's cluster; the workload that follows it is one of the state's.
    case route(ClusterIndex, source: Int, ServingState)

    fileprivate var cluster: ClusterIndex? { if case .route(let cluster, _, _) = self { cluster } else { nil } }
  }

  /// The call that is asked about.
  struct Subject {
    /// nil of an opaque connection.
    var head: RequestHead?
    var body: CheckedBody?
    /// nil where a workload of this node itself calls.
    var caller: DownstreamConnectionInfo?
    /// Of this node, an index into the state's local workloads.
    var source: Int?
    var serverName: [UInt8]?
    /// The call's own.
    var state: ServingState
    /// Of a sampled request.
    var span: TraceSpan?
  }

  let question: Admission.Question
  let place: Place
  private(set) var isAsked = false
  private var call: ServiceCall?
  private var wait: RateLimitWait?
  private var then: ((AuthorizerVerdict) -> Void)?

  /// - Parameter then: hears the verdict, in a later turn of the loop than `ask`; nothing after `cancel`.
  init(_ question: Admission.Question, at place: Place, then: @escaping (AuthorizerVerdict) -> Void) {
    self.question = question
    self.place = place
    self.then = then
  }

  func ask(about subject: Subject, _ worker: Worker) {
    isAsked = true
    let authorizer: ExternalAuthorizer
    let number: Int
    switch question {
    case .authorizer(let asked, let asksAs): (authorizer, number) = (asked, asksAs)
    case .limits(let question): return ask(question, about: subject, worker)
    case .filters: preconditionFailure("filters run in a FilterChain")
    }
    var request = subject.request(for: authorizer, at: place, worker)
    request?.parent = subject.span
    request?.depth = CallDepth(about: subject.head)
    let (local, state) = asker
    if let request {
      call = worker.call(authorizer.service, at: place.cluster, request, for: local, in: state) { [self] answer in
        call = nil
        let verdict = AuthorizerVerdict(answer.flatMap { CheckResponse($0, to: authorizer.form) }, of: authorizer)
        worker.audit(verdict, ofAuthorizer: number, about: subject, at: place)
        decide(verdict)
      }
    }
    if call == nil {
      let asking = state.snapshot.localWorkloads[local]
      let isAway =
        place.cluster != nil || asking.calledServices[authorizer.service] != nil
        || asking.absentServices.contains(authorizer.service)
      let verdict = isAway ? AuthorizerVerdict(nil, of: authorizer) : .nobody(authorizer)
      worker.loop.schedule(after: .zero) { [self] in
        worker.audit(verdict, ofAuthorizer: number, about: subject, at: place)
        decide(verdict)
      }
    }
  }

  /// Asks the service that keeps the limits, or else the mesh.
  private func ask(_ question: RateLimitQuestion, about subject: Subject, _ worker: Worker) {
    let (local, state) = asker
    call = worker.ask(question, for: local, in: state, subject.span, CallDepth(about: subject.head)) { [self] response in
      call = nil
      decide(worker.verdict(of: question.filter, on: response))
    }
    if call != nil { return }
    wait = RateLimitWait(question, worker) { [self] response in
      wait = nil
      decide(worker.verdict(of: question.filter, on: response))
    }
  }

  private var asker: (local: Int, state: ServingState) {
    switch place {
    case .workload(let target, let state): (target.localWorkload, state)
    case .gateway(let index, let state): (state.snapshot.gateways[index].localWorkload, state)
    case .leaving(let departure): (departure.source ?? 0, departure.state)
    case .route(_, let source, let state): (source, state)
    }
  }

  func decide(_ verdict: AuthorizerVerdict) {
    let then = then
    self.then = nil
    then?(verdict)
  }

  func cancel() {
    then = nil
    call?.cancel()
    call = nil
    wait?.cancel()
    wait = nil
  }
}

extension PendingCheck.Subject {
  fileprivate func request(
    for authorizer: ExternalAuthorizer, at place: PendingCheck.Place, _ worker: Worker
  ) -> ServiceCall.Request? {
    let http = head.map { CheckRequest.HTTP($0, isHTTP2: caller?.isHTTP2 ?? true, body) }
    switch authorizer.form {
    case .grpc:
      var http = http
      http?.tell(only: authorizer.told)
      let message = checkRequest(http, at: place, worker).encoded
      return ServiceCall.Request(
        "/envoy.service.auth.v3.Authorization/Check", of: authorizer.service, message, timeout: authorizer.timeout)
    case .http(let form):
      guard let http else { return nil }
      let fields = form.fields(for: http).map { ($0.name, $0.value) }
      let path = form.pathPrefix + (http.path == [0x2A] ? [0x2F] : http.path)
      let head = RequestHead(http.method, path, authority: http.host, fields, bodyBytes: http.body.count)
      return head.map { ServiceCall.Request($0, body: http.body, timeout: authorizer.timeout) }
    }
  }

  private func checkRequest(_ http: CheckRequest.HTTP?, at place: PendingCheck.Place, _ worker: Worker) -> CheckRequest {
    let facts: PolicyAttributes
    var own: PeerIdentity?
    switch place {
    case .workload(let target, let known):
      facts = worker.call(nil, from: caller, source, to: target, of: known, in: state).facts
      own = facts.peer == nil ? nil : known.localPeers[target.localWorkload].identity
    case .gateway(_, let state):
      guard let caller else { preconditionFailure("gateways have clients") }
      facts = state.gatewayCall(nil, from: caller, serverName: serverName).facts
    case .leaving(let departure): facts = departure.call(nil, from: caller, worker).facts
    case .route(_, let source, let state):
      // A client of the mesh calls whatever its route leads to: that has no address yet.
      facts =
        caller.flatMap { $0.port.isGateway ? state.gatewayCall(nil, from: $0).facts : nil }
        ?? worker.call(nil, from: caller, source, to: ([], head?.port ?? 80), in: state).facts
    }
    let now = wallClockMilliseconds()
    return CheckRequest(
      source: CheckRequest.Peer(facts.sourceAddress, caller?.address.port, facts.peer),
      destination: CheckRequest.Peer(facts.destinationAddress, facts.destinationPort, own), http: http,
      serverName: facts.serverName, time: (now / 1000, UInt32(now % 1000) * 1_000_000))
  }
}

extension CheckRequest.Peer {
  fileprivate init(_ address: [UInt8], _ port: UInt16?, _ identity: PeerIdentity?) {
    self.init(
      address: IPAddress(bytes: address)?.description ?? "", port: port ?? 0,
      principal: identity.map { "spiffe://\(String(decoding: $0.principal, as: UTF8.self))" } ?? "")
  }
}

extension CheckResponse {
  /// Nil when the answer is none.
  fileprivate init?(_ answer: ServiceCall.Answer, to form: ExternalAuthorizer.Form) {
    switch form {
    case .grpc:
      guard let message = answer.message, let response = try? CheckResponse(parsing: message[...]) else { return nil }
      self = response
    case .http(let form):
      var headers = answer.head.headers
      headers.removeHopByHop()
      self = form.response(status: answer.head.status, headers, answer.body)
    }
  }
}
