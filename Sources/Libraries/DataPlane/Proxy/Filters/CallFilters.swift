import HTTPCodec
import Telemetry
import Traffic

/// Runs a local workload's filters on a request that the proxy originates, such as a mirrored request or a filter's call. The
/// filters may change or reject the request, but do not see the response.
final class CallFilters: FilterChainOwner {
  typealias Outcome = Result<(head: RequestHead, body: [UInt8]), Admission.Refusal>

  private let chain: FilterChain
  private var head: RequestHead
  private let claims: VerifiedClaims?
  private let completion: (Outcome) -> Void

  init(
    _ filters: [StreamFilter], _ head: RequestHead, body: [UInt8], claims: VerifiedClaims?, on worker: Worker,
    completion: @escaping (Outcome) -> Void
  ) {
    chain = FilterChain(on: worker.loop)
    self.head = head
    self.claims = claims
    self.completion = completion
    chain.owner = self
    chain.request.headers = HeaderMap(head)
    chain.append(filters)
    chain.receive(MessageParts(hasHead: true, body: body, hasEnd: true), .request)
  }

  func close() { chain.close() }

  func chainAdvanced() {
    guard chain.request.output.hasEnd else { return }
    close()
    guard chain.request.headers?.apply(to: &head, RequestParser.Options()) == true else {
      return completion(.failure(.invalidFilterOutput))
    }
    let body = chain.request.output.body
    if head.framing != .chunked { head.reframe(length: UInt64(body.count)) }
    completion(.success((head, body)))
  }

  func chainInterrupted(by interruption: FilterChain.Interruption) {
    close()
    if case .reply(let refusal) = interruption { completion(.failure(refusal)) } else { completion(.failure(.filterFailed)) }
  }

  var attributes: (any CallAttributes)? { nil }

  func claims(isInbound: Bool) -> VerifiedClaims? { claims }
}
