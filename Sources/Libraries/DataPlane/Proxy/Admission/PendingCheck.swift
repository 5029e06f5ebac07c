import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// A pending question to a service outside the proxy: may this call proceed?
final class PendingCheck {
  enum Question {
    /// - Parameters:
    ///   - number: its place among the authorizers of the step.
    ///   - cluster: set where a route names the authorizer.
    case authorizer(ExternalAuthorizer, number: Int, cluster: ClusterIndex? = nil)
    case limits(RateLimitQuestion)
    case login(LoginWait)

    var authorizerNumber: Int? { if case .authorizer(_, let number, _) = self { number } else { nil } }
  }

  private let question: Question
  private let point: EnforcementPoint
  private(set) var isSent = false
  private var call: ServiceCall?
  private var wait: RateLimitWait?
  private var completion: ((AuthorizerVerdict) -> Void)?

  /// - Parameter completion: called in a later turn of the loop than `send`, and not after `cancel`.
  init(_ question: Question, at point: EnforcementPoint, completion: @escaping (AuthorizerVerdict) -> Void) {
    self.question = question
    self.point = point
    self.completion = completion
  }

  /// The part of the request's body that the authorizer gets; nil: none.
  var bodyTerms: ExternalAuthorizer.Body? {
    switch question {
    case .authorizer(let authorizer, _, _): authorizer.body
    case .login(let wait): wait.bodyTerms
    case .limits: nil
    }
  }

  /// How many body bytes must be buffered before the check is sent, unless the body is shorter. If the body must not be
  /// truncated, one byte beyond the limit shows that it is too long.
  var bodyBytesWanted: Int { bodyTerms.map { $0.bytesMax + ($0.allowsPart ? 0 : 1) } ?? 0 }

  /// - Parameter head: nil for a connection.
  func send(about subject: some AdmissionSubject, _ head: RequestHead?, body: CheckedBody? = nil, span: TraceSpan? = nil) {
    isSent = true
    guard let local = point.localWorkload(calledBy: subject.sourceLocal) else {
      preconditionFailure("steps ask in the name of a workload")
    }
    switch question {
    case .login(let wait):
      wait.send(body: body, from: subject.worker) { [self] in if completion != nil { complete(with: wait.verdict($0)) } }
    case .limits(let question): ask(question, for: local, span, CallDepth(about: head), subject.worker)
    case .authorizer(let authorizer, _, let cluster):
      var request = request(to: authorizer, about: subject, head, body)
      request?.parent = span
      request?.depth = CallDepth(about: head)
      ask(authorizer, at: cluster, request, for: local, subject.worker)
    }
  }

  func complete(with verdict: AuthorizerVerdict) { completion.take()?(verdict) }

  func cancel() {
    completion = nil
    if case .login(let wait) = question { wait.client.leave() }
    call?.cancel()
    call = nil
    wait?.cancel()
    wait = nil
  }

  // MARK: Rate limits

  /// Queries the external rate limit service, or else the mesh's own rate limiter.
  private func ask(_ question: RateLimitQuestion, for local: Int, _ span: TraceSpan?, _ depth: CallDepth, _ worker: Worker) {
    let limiter = worker.rateLimiter
    call = limiter.ask(question, for: local, in: point.state, span, depth) { [self] response in
      call = nil
      complete(with: limiter.verdict(of: question.filter, on: response))
    }
    if call != nil { return }
    wait = RateLimitWait(question, worker) { [self] response in
      wait = nil
      complete(with: limiter.verdict(of: question.filter, on: response))
    }
  }

  // MARK: External authorization

  private func ask(
    _ authorizer: ExternalAuthorizer, at cluster: ClusterIndex?, _ request: ServiceCall.Request?, for local: Int,
    _ worker: Worker
  ) {
    if let request {
      call = worker.serviceCalls.call(authorizer.service, at: cluster, request, for: local, in: point.state) { [self] answer in
        call = nil
        complete(with: AuthorizerVerdict(answer.flatMap { CheckResponse($0, to: authorizer.form) }, of: authorizer))
      }
    }
    if call != nil { return }
    // The call could not be made. Report that in a later turn of the loop, as `completion` requires.
    let asking = point.state.snapshot.localWorkloads[local]
    let authorizerExists = cluster != nil || asking.calledServices[authorizer.service] != nil
    let verdict = authorizerExists ? AuthorizerVerdict(nil, of: authorizer) : .nobody(authorizer)
    worker.loop.schedule(after: .zero) { [self] in complete(with: verdict) }
  }

  private func request(
    to authorizer: ExternalAuthorizer, about subject: some AdmissionSubject, _ head: RequestHead?, _ body: CheckedBody?
  ) -> ServiceCall.Request? {
    var http = head.map { CheckRequest.HTTP($0, isHTTP2: subject.downstream?.isHTTP2 ?? true, body) }
    switch authorizer.form {
    case .grpc:
      http?.tell(only: authorizer.told)
      var check = checkRequest(http, about: subject)
      check.context = authorizer.context
      let message = check.encoded
      return ServiceCall.Request(
        "/envoy.service.auth.v3.Authorization/Check", of: authorizer.service, message, timeout: authorizer.timeout)
    case .http(let form):
      guard let http else { return nil }
      let told =
        subject.routedRequest.map { form.fields(for: http, values: ExchangeValues(exchange: $0)) }
        ?? form.fields(for: http, values: http)
      let fields = told.map { ($0.name, $0.value) }
      let path = form.pathPrefix + (http.path == [ASCII.asterisk] ? [ASCII.slash] : http.path)
      let head = RequestHead(http.method, path, authority: http.host, fields, bodyBytes: http.body.count)
      return head.map { ServiceCall.Request($0, body: http.body, timeout: authorizer.timeout) }
    }
  }

  private func checkRequest(_ http: CheckRequest.HTTP?, about subject: some AdmissionSubject) -> CheckRequest {
    let facts = point.call(nil, of: subject, claims: nil).facts
    var serverIdentity: PeerIdentity?
    if case .workload(let target) = point.kind, facts.peer != nil {
      serverIdentity = point.state.localPeers[target.localWorkload].identity
    }
    let now = wallClockMilliseconds()
    return CheckRequest(
      source: CheckRequest.Peer(facts.sourceAddress, subject.downstream?.address.port, facts.peer),
      destination: CheckRequest.Peer(facts.destinationAddress, facts.destinationPort, serverIdentity), http: http,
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
  /// Nil when the response cannot be read.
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
