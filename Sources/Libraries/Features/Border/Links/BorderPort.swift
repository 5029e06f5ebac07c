import HTTP2
import Networking
import Sites

/// The one port that other sites dial.
final class BorderPort {
  private(set) var problem: String?
  /// The acceptors are kept after accepting stops, since the next process may have inherited their sockets.
  private var acceptors: [SocketAddress: Acceptor] = [:]
  private var greetings: [Greeting] = []

  func tick(for driver: BorderDriver) {
    greetings.removeAll { !$0.isPending }
    problem = nil
    for address in driver.plan.listenAddresses where acceptors[address] == nil && !driver.isLeaving {
      do throws(SystemError) {
        let acceptor = Acceptor(Acceptor.Box(try Listener(on: address)), loop: driver.loop) { [self] socket, _ in
          accept(socket, for: driver)
        }
        try acceptor.start()
        acceptors[address] = acceptor
      } catch { problem = "its port is not open: \(error)" }
    }
  }

  func stopAccepting() { for acceptor in acceptors.values { acceptor.stop() } }

  private func accept(_ socket: consuming Socket, for driver: BorderDriver) {
    guard
      let wire = try? Wire(
        socket, tls: driver.tls.forSites, preface: nil, stall: BorderLimits.stallBetweenSites, on: driver.loop)
    else { return }
    if greetings.count >= BorderLimits.greetingsMax {
      let oldest: Greeting = greetings.removeFirst()
      if oldest.isPending { oldest.wire.close("too many greetings") }
    }
    let greeted: ([UInt8], PairProof) -> Void = { frame, proof in
      guard let hello = try? BorderHello(decoding: frame) else { return wire.close("no greeting of a border") }
      do throws(BorderRefusal) { try Self.admit(hello, over: wire, proof, driver) } catch {
        wire.send(FrameBuffer.frame(BorderWelcome.refused(error).bytes))
        wire.finish()
      }
    }
    greetings.append(Greeting(over: wire, on: driver.loop, greeted: greeted))
  }

  /// Checks a dialler's greeting, and makes its connection a new link (`.news`) or a lane of an existing link.
  private static func admit(_ hello: BorderHello, over wire: Wire, _ proof: PairProof, _ driver: BorderDriver)
    throws(BorderRefusal)
  {
    guard let site = driver.sites[hello.site] else { throw .unknownSite }
    switch proof.judge(
      hello, of: site.peer, takenDomains: driver.plan.takenDomains, atMilliseconds: driver.surroundings.wallMilliseconds())
    {
    case .refused(let refusal): throw refusal
    case .enrol(let enrolment):
      site.enrolment = enrolment
      driver.observeSoon()
      throw .enrolling
    case .accepted(let listenerProof):
      if hello.lane == .news {
        guard site.hasRoomForLink else { throw .tooManyLinks }
        _ = site.addLink(hello.link, over: wire, isDialler: false)
      } else {
        guard let link = site.links.first(where: { $0.id == hello.link && !$0.isClosed }) else { throw .unknownLink }
        link.addLane(hello.lane == .callsOfDialler ? .server : .client, over: wire)
      }
      wire.send(FrameBuffer.frame(BorderWelcome.accepted(proof: listenerProof).bytes))
    }
  }
}
