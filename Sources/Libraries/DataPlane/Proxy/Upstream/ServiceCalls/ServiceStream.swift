import HTTPCodec
import Networking
import Protobuf
import SnapshotModel
import Traffic

/// A long-lived client-streaming gRPC call to a service.
final class ServiceStream: ClusterCallObserver {
  private let worker: Worker
  private var call: ClusterCall?
  private var changed: ((Bool) -> Void)?
  private(set) var isOpen = false

  /// - Parameter changed: is called in a later turn, with true when the stream opens and with false when it ends. It is not called after `end`.
  fileprivate init(_ worker: Worker, changed: @escaping (Bool) -> Void) {
    self.worker = worker
    self.changed = changed
  }

  fileprivate func begin(_ request: ServiceCall.Request, to cluster: ClusterIndex, from source: ClusterCall.Source) -> Bool {
    let terms = ClusterCall.Terms(
      timeout: request.timeout, isGRPC: true, triesMax: ProxyLimits.serviceCallTries, isRepeatable: true, isStream: true)
    call = ClusterCall(
      request.head, body: request.body, requestMessages: 1, to: cluster, from: source, terms, worker, for: self)
    call?.begin()
    return call != nil
  }

  func send(_ message: [UInt8]) { call?.write(GRPCMessages.framed(message)) }

  /// Whether the service is keeping up, so that more may be written.
  var hasRoom: Bool { call.map { $0.pendingOutput < ProxyLimits.exportStreamBytes } ?? false }

  func isServed(in new: ServingState) -> Bool { call?.isServed(in: new) ?? false }

  /// Ends the stream without notifying the owner.
  func end() {
    changed = nil
    isOpen = false
    call?.finishRequest()
  }

  private func tell(_ isOpen: Bool) {
    self.isOpen = isOpen
    worker.loop.schedule(after: .zero) { [self] in changed?(isOpen) }
  }

  func callOpened() { tell(true) }
  func callResponded(_ head: borrowing ResponseHead) {}
  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {}

  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
    call = nil
    tell(false)
  }
}

extension ServiceStream {
  /// Opens a stream to a receiver with its first message; nil when the mesh has no such service.
  static func open(
    _ method: String, of receiver: TelemetryReceiver, _ message: [UInt8], for workload: String, on worker: Worker,
    changed: @escaping (Bool) -> Void
  ) -> ServiceStream? {
    guard let own = worker.state.localWorkload(key: workload),
      let cluster = worker.state.snapshot.localWorkloads[own].calledServices[receiver.service],
      let request = ServiceCall.Request(streamOf: method, to: receiver, message)
    else { return nil }
    let stream = ServiceStream(worker, changed: changed)
    let source = ClusterCall.Source(local: own, workload: worker.state.snapshot.localWorkloads[own].workload)
    return stream.begin(request, to: cluster, from: source) ? stream : nil
  }
}
