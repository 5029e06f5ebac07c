import Dispatch
import Glibc
import Networking
import Primitives
import Simulation
import Transport

/// Measures the items of `CostTable` that need no whole node, with the product's own code. All times are CPU of this process.
struct CostMeter {
  private struct Failure: Error, CustomStringConvertible {
    let description: String
  }

  /// Written before each measurement, to empty the caches: a node does each thing seldom, and other processes run in between.
  private static let ballastBytes: Int = 64 << 20

  private let now: Int64 = Int64(time(nil))

  func measure() throws -> [CostTable.Item: Duration] {
    ProcessSettings.ignoreBrokenPipe()
    return try signatures().merging(links()) { $1 }.merging([.write: write(), .timer: timer()]) { $1 }
  }

  private func cpu(ofEach count: Int, _ body: () throws -> Void) rethrows -> Duration {
    func used() -> Duration {
      var time: timespec = timespec()
      clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
      return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
    try body()
    var ballast: [UInt8] = [UInt8](repeating: 0, count: Self.ballastBytes)
    var sum: Duration = .zero
    for _ in 0..<count {
      for index in stride(from: 0, to: ballast.count, by: 64) { ballast[index] &+= 1 }
      let start: Duration = used()
      try body()
      sum += used() - start
    }
    return withExtendedLifetime(ballast) { sum / count }
  }

  private func wait(for semaphore: DispatchSemaphore) throws {
    guard semaphore.wait(timeout: .now() + 30) == .success else {
      throw Failure(description: "a link on loopback does not answer")
    }
  }

  private func credentials(_ name: NodeName) throws -> LinkCredentials {
    let signer: CertificateSigner = try .selfSigned(trustDomain: "cluster.local", node: name, now: now, lifetime: 86_400)
    let key: PrivateKey = PrivateKey.generate()
    let leaf: Certificate = try signer.issue(
      to: key.publicKey, identity: .node(trustDomain: "cluster.local", name: name), now: now, lifetime: 86_400)
    return LinkCredentials(
      identity: try TLSIdentity(chain: [leaf], key: key), authorities: [signer.certificate],
      bundle: try TrustBundle(trustDomain: "cluster.local", authorities: [signer.certificate], version: 1),
      joinSecret: [UInt8](repeating: 7, count: 32))
  }

  private func signatures() throws -> [CostTable.Item: Duration] {
    let key: PrivateKey = PrivateKey.generate()
    let entry: [UInt8] = [UInt8](repeating: 1, count: 300)
    let (publicKey, signature): (PublicKey, [UInt8]) = (key.publicKey, key.sign(entry))
    let node: LinkCredentials = try credentials(NodeName("a"))
    return [
      .sign: cpu(ofEach: 200) { _ = key.sign(entry) },
      .verify: cpu(ofEach: 200) { _ = publicKey.isValid(signature, for: entry) },
      .chain: try cpu(ofEach: 50) {
        let chain: [Certificate] = try node.identity.chain.map { try Certificate(der: $0.der) }
        _ = try node.bundle.verify(chain: chain, at: now, as: .server)
        _ = try chain.first?.publicKey
      },
    ]
  }

  private func links() throws -> [CostTable.Item: Duration] {
    let (answered, ended): (DispatchSemaphore, DispatchSemaphore) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
    let networks: [LinkNetwork] = try ["a", "b"].map { text in
      let name: NodeName = try NodeName(text)
      let local: LocalNode = LocalNode(
        name: name, cluster: try DNSLabel("costs"), incarnation: 1, trustDomain: "cluster.local",
        address: .ip(.loopback, port: 0))
      return try LinkNetwork(loop: EventLoop(name: text), local: local, credentials: credentials(name)) {
        if case .down = $0 { ended.signal() }
      }
    }
    let (near, far): (LinkNetwork, LinkNetwork) = (networks[0], networks[1])
    near.onFrame(.raft) { _, _ in answered.signal() }
    far.onFrame(.raft) { [unowned far] node, body in far.send(.raft, .urgent, to: node, body: body) }
    for network in networks { try network.loop.start() }
    defer { for network in networks { network.loop.stop() } }
    near.learn(far.localNode, at: try far.listen())

    // Two frames are sent and received.
    func exchange(bytes: Int) throws {
      near.send(.raft, .urgent, to: far.localNode, body: [UInt8](repeating: 1, count: bytes))
      try wait(for: answered)
    }
    let handshake: Duration = try cpu(ofEach: 30) {
      try exchange(bytes: 1)
      near.disconnect(far.localNode, reason: "measured")
      for _ in networks { try wait(for: ended) }
    }
    let small: Duration = try cpu(ofEach: 100) { try exchange(bytes: 50) }
    let large: Duration = try cpu(ofEach: 200) { try exchange(bytes: 64 << 10) }
    return [.handshake: handshake / 2, .frame: small / 4, .kilobyte: max(.zero, large - small) / (4 * 64)]
  }

  private func timer() throws -> Duration {
    let loop: EventLoop = try EventLoop(name: "timers")
    try loop.start()
    defer { loop.stop() }
    let done: DispatchSemaphore = DispatchSemaphore(value: 0)
    let count: Int = 20
    return try cpu(ofEach: 2) {
      loop.post {
        for number in 1...count { loop.schedule(after: .milliseconds(10 * number)) { if number == count { done.signal() } } }
      }
      try wait(for: done)
    } / count
  }

  /// In the working directory: `/tmp` may be memory.
  private func write() throws -> Duration {
    let path: String = ".simulate-costs-\(getpid())"
    let file: Int32 = open(path, O_WRONLY | O_CREAT | O_EXCL, 0o600)
    guard file >= 0 else { throw Failure(description: "\(path) cannot be made; run this in a directory that may be written") }
    unlink(path)
    defer { close(file) }
    let page: [UInt8] = [UInt8](repeating: 1, count: 4_096)
    return cpu(ofEach: 30) { if Glibc.write(file, page, page.count) > 0 { fdatasync(file) } }
  }
}
