import HTTPCodec
import Networking
import Primitives
import Protobuf
import SnapshotModel
import Telemetry
import Traffic

/// A call that the proxy makes on behalf of a local workload, such as to an authorizer or rate limit service.
final class ServiceCall: ClusterCallObserver {
  struct Request {
    var head: RequestHead
    var body: [UInt8] = []
    var timeout: Duration
    var isGRPC = false
    /// The span of the request being checked, if that request is sampled.
    var parent: TraceSpan?
    /// The nesting depth, set for authorization and rate limit calls.
    var depth: CallDepth?

    /// A unary call of gRPC.
    ///
    /// - Parameters:
    ///   - method: `/package.Service/Method`
    ///   - service: the called service. Its host becomes the call's authority.
    init?(_ method: String, of service: CalledService, _ message: [UInt8], timeout: Duration) {
      // At most eight digits (gRPC over HTTP/2, "Timeout").
      let milliseconds = min(99_999_999, max(1, timeout.nanosecondsClamped / 1_000_000))
      let fields = [("content-type", "application/grpc"), ("te", "trailers"), ("grpc-timeout", "\(milliseconds)m")]
      body = GRPCMessages.framed(message)
      guard
        let head = RequestHead(
          Array("POST".utf8), Array(method.utf8), authority: Array(service.host.utf8),
          fields.map { (Array($0.0.utf8), Array($0.1.utf8)) }, bodyBytes: body.count)
      else { return nil }
      self.head = head
      self.timeout = timeout
      isGRPC = true
    }

    init(_ head: RequestHead, body: [UInt8], timeout: Duration) {
      self.head = head
      self.body = body
      self.timeout = timeout
    }
  }

  struct Answer {
    var head = ResponseHead()
    var body: [UInt8] = []
    fileprivate(set) var trailers: HeaderBlock?

    /// The message of a unary gRPC call; nil when it has failed.
    var message: [UInt8]? {
      guard head.status == 200, let status = trailers.flatMap(GRPCStatus.read) ?? GRPCStatus.read(head.headers), status == 0
      else {
        return nil
      }
      var messages = GRPCMessages(limit: ProxyLimits.serviceAnswerBytes)
      messages.append(body)
      return try? messages.next()
    }
  }

  private let worker: Worker
  private var call: ClusterCall?
  private var answer = Answer()
  /// Why the call has ended without an answer.
  private(set) var failure: ProxyError?
  private var then: ((Answer?) -> Void)?

  fileprivate init(_ worker: Worker, then: @escaping (Answer?) -> Void) {
    self.worker = worker
    self.then = then
  }

  fileprivate func begin(_ request: Request, to cluster: ClusterIndex, from source: ClusterCall.Source) {
    guard worker.ownCalls.admitsServiceCall, request.depth?.isExceeded != true else { return fail() }
    var head = request.head
    request.depth?.write(to: &head)
    let terms = ClusterCall.Terms(
      timeout: request.timeout, isGRPC: request.isGRPC, triesMax: ProxyLimits.serviceCallTries, isRepeatable: true)
    call = ClusterCall(
      head, body: request.body, requestMessages: request.isGRPC ? 1 : 0, to: cluster, from: source, terms, worker,
      for: self)
    guard let call else { return fail() }
    worker.ownCalls.beginServiceCall()
    call.begin()
  }

  /// Reports that the call could not start, deferred until the caller has received the call object.
  private func fail() { worker.loop.schedule(after: .zero) { [self] in finish(nil) } }

  /// Nobody waits for the answer any more.
  func cancel() {
    then = nil
    end()
  }

  private func end() {
    guard let ended = call else { return }
    call = nil
    ended.cancel()
    worker.ownCalls.endServiceCall()
  }

  private func finish(_ answer: Answer?) {
    end()
    let then = then
    self.then = nil
    then?(answer)
  }

  func callResponded(_ head: borrowing ResponseHead) { answer.head = copy head }

  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard answer.body.count + bytes.count <= ProxyLimits.serviceAnswerBytes else { return finish(nil) }
    answer.body.append(contentsOf: bytes)
  }

  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
    answer.trailers = trailers
    failure = error
    finish(error == nil ? answer : nil)
  }
}

/// Makes one worker's calls to services of the mesh.
struct ServiceCalls {
  let worker: Worker

  /// Calls a service of the mesh. The response comes in a later event loop iteration, and is nil on a timeout.
  ///
  /// - Parameters:
  ///   - route: the service's cluster if a route of `state` names it; nil if the mesh's settings name the service.
  ///   - local: the workload that asks, an index into the local workloads of `state`.
  /// - Returns: nil when the mesh has no such service.
  func call(
    _ service: CalledService, at route: ClusterIndex? = nil, _ request: ServiceCall.Request, for local: Int,
    in state: ServingState,
    then: @escaping (ServiceCall.Answer?) -> Void
  ) -> ServiceCall? {
    // Connections and balancers are those of the latest state.
    let key = { state.snapshot.workloads[state.snapshot.localWorkloads[local].workload].key }
    guard let latestLocal = state === worker.state ? local : worker.state.localWorkload(key: key()) else { return nil }
    let snapshot = worker.state.snapshot
    // Fall back to the call's own state, since the latest one may no longer reference the service.
    let oldIndex = route ?? state.snapshot.localWorkloads[local].calledServices[service]
    let fallbackCluster = oldIndex.flatMap { snapshot.clusters.index(named: state.snapshot.clusters.name($0), near: $0) }
    let latestCluster = route == nil ? snapshot.localWorkloads[latestLocal].calledServices[service] : nil
    guard let cluster = latestCluster ?? fallbackCluster else { return nil }
    var request = request
    let endSpan = state.traces ? worker.spans.trace(&request, to: cluster) : nil
    let call = ServiceCall(worker) { answer in
      endSpan?(answer)
      then(answer)
    }
    let workload = snapshot.localWorkloads[latestLocal].workload
    call.begin(request, to: cluster, from: ClusterCall.Source(local: latestLocal, workload: workload))
    return call
  }

  /// Sends a request to a receiver in the name of a workload of this node, by `WorkloadFacts.key`.
  ///
  /// - Returns: false if the mesh has no such service now. In that case `then` is never called.
  func call(
    _ receiver: TelemetryReceiver, _ request: ServiceCall.Request?, for workload: String,
    then: @escaping (ExportVerdict) -> Void
  ) -> Bool {
    guard let request, let own = worker.state.localWorkload(key: workload) else { return false }
    let call = self.call(receiver.service, request, for: own, in: worker.state) { answer in
      then(ExportVerdict(answer, isGRPC: request.isGRPC))
    }
    return call != nil
  }
}
