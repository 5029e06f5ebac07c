import ACME
import Networking

/// One DNS query and its response. It uses TCP to avoid truncation and loss.
final class NameServerCall: EventHandler {
  private let loop: EventLoop
  private let socket: Socket
  private var unsent: ArraySlice<UInt8>
  private var received: [UInt8] = []
  private var registration: Registration?
  private var timer: TimerToken?
  private var continuation: CheckedContinuation<[UInt8], any Error>?

  private init(_ message: [UInt8], by socket: consuming Socket, on loop: EventLoop) {
    self.loop = loop
    self.socket = socket
    unsent = ([UInt8(truncatingIfNeeded: message.count >> 8), UInt8(truncatingIfNeeded: message.count)] + message)[...]
  }

  static func exchange(_ message: [UInt8], with server: SocketAddress, on loop: EventLoop) async throws -> [UInt8] {
    try await withCheckedThrowingContinuation { continuation in
      loop.post {
        do throws(SystemError) {
          NameServerCall(message, by: try Socket.connect(to: server), on: loop).begin(continuation)
        } catch {
          continuation.resume(throwing: error)
        }
      }
    }
  }

  private func begin(_ continuation: CheckedContinuation<[UInt8], any Error>) {
    self.continuation = continuation
    // The closure keeps the call alive until it has settled.
    timer = loop.schedule(after: OrderLimits.questionTime) {
      self.timer = nil
      self.settle(.failure(ACMEProblem("no answer by TCP within \(OrderLimits.questionTime)")))
    }
    do throws(SystemError) { registration = try loop.register(socket.descriptor, self) } catch { settle(.failure(error)) }
  }

  /// Over TCP, a DNS message follows its length in two bytes.
  private var hasWholeResponse: Bool {
    guard received.count >= 2 else { return false }
    let length: Int = Int(received[0]) << 8 | Int(received[1])
    return received.count - 2 >= length
  }

  func ready(_ readiness: Readiness) {
    while !unsent.isEmpty {
      let result = unsent.withUnsafeBytes { socket.write($0) }
      guard case .bytes(let count) = result else { return stop(at: result) }
      unsent = unsent.dropFirst(count)
    }
    var chunk = [UInt8](repeating: 0, count: 4096)
    while !hasWholeResponse {
      let result = chunk.withUnsafeMutableBytes { socket.read(into: $0) }
      guard case .bytes(let count) = result else { return stop(at: result) }
      received += chunk[..<count]
    }
    settle(.success(Array(received[2...])))
  }

  private func stop(at result: IOResult) {
    switch result {
    case .bytes, .wouldBlock: break
    case .endOfStream: settle(.failure(ACMEProblem("it has closed the connection")))
    case .failed(let code): settle(.failure(SystemError("connect by TCP", code: code)))
    }
  }

  private func settle(_ result: Result<[UInt8], any Error>) {
    guard let continuation = continuation.take() else { return }
    if let registration { loop.deregister(registration) }
    if let timer { loop.cancel(timer) }
    continuation.resume(with: result)
  }
}
