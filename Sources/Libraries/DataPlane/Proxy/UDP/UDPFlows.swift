import Networking
import Traffic

/// One worker's UDP ports, and its flows in order of last activity.
final class UDPFlows {
  private unowned let worker: Worker
  var listeners: [ProxyListener: UDPListener] = [:]
  /// Holds one datagram, from its read until it is a capsule.
  let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: UDPLimits.payloadBytes, alignment: 16)
  private var oldest: UDPFlow?
  private var newest: UDPFlow?
  private var count = 0
  private var tallies: [UDPTally.Subject: UDPTally] = [:]

  init(of worker: Worker) { self.worker = worker }

  deinit { buffer.deallocate() }

  /// This worker's share of the node's flows.
  private var capacity: Int { max(1, min(UDPLimits.flows, worker.shared.overload.files.size / 4) / worker.group.count) }

  /// Adds a flow, evicting the longest-idle one if the table is full.
  func add(_ flow: UDPFlow) {
    if count >= capacity, let oldest {
      oldest.tally.evicted += 1
      oldest.end()
    }
    count += 1
    flow.tally.opened += 1
    flow.tally.open += 1
    append(flow)
  }

  func touch(_ flow: UDPFlow) {
    guard newest !== flow else { return }
    unlink(flow)
    append(flow)
  }

  func remove(_ flow: UDPFlow) {
    count -= 1
    flow.tally.open -= 1
    unlink(flow)
  }

  private func append(_ flow: UDPFlow) {
    flow.older = newest
    newest?.newer = flow
    newest = flow
    if oldest == nil { oldest = flow }
  }

  private func unlink(_ flow: UDPFlow) {
    if let older = flow.older { older.newer = flow.newer } else { oldest = flow.newer }
    if let newer = flow.newer { newer.older = flow.older } else { newest = flow.older }
    flow.older = nil
    flow.newer = nil
  }

  /// Whether a datagram to this address would come back to a gateway of this node, for ever.
  func leadsBack(to address: SocketAddress) -> Bool {
    listeners.values.contains { own in
      if own.port.address == address { return true }
      return own.port.isOnAnyAddress && own.port.address.port == address.port && address.ip?.inwardKind != nil
    }
  }

  /// - Parameter service: the service's host; empty if no route leads to a service.
  func tally(atGateway: Bool, of service: String) -> UDPTally {
    var subject = UDPTally.Subject(isAtGateway: atGateway, service: service.isEmpty ? "unknown" : service)
    if tallies[subject] == nil, tallies.count >= UDPLimits.countedServices { subject.service = "other" }
    if let known = tallies[subject] { return known }
    let tally = UDPTally(of: subject)
    tallies[subject] = tally
    return tally
  }

  var allTallies: [UDPTally] { Array(tallies.values) }
}
