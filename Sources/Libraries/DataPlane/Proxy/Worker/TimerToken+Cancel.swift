import Networking

extension TimerToken {
  @inline(__always) mutating func cancel(on loop: @autoclosure () -> EventLoop) {
    if self != .none { loop().cancel(exchange(&self, with: .none)) }
  }
}
