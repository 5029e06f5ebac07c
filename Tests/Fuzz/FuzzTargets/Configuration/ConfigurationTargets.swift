import Glibc
import MeshObjects
import Proxy
import SnapshotModel
import TestSupport

/// Any drawn objects that validation accepts compile within the budget and serve a request. So do stored ones that it never saw, as
/// far as the compiler takes them.
func fuzzConfiguration(_ bytes: [UInt8]) {
  withinCaps {
    var objects = DrawnObjects(bytes, backend: backend)
    var node = FuzzedNode(backend: backend)
    // The other half of the inputs stays with the kinds that requests pass, and so reaches more of the proxy.
    let drawsAllKinds = bytes.first ?? 0 >= 0x80
    let isChecked = !objects.choices.oneIn(4)
    for _ in 0...objects.choices.below(8) {
      node.apply(drawsAllKinds && !objects.choices.oneIn(4) ? objects.nextOfAnyKind() : objects.next(), isChecked: isChecked)
      if objects.choices.oneIn(4) { _ = node.compile() }
    }
    let (snapshot, isWhole) = node.compile()
    promise(isWhole || !isChecked, "what validation accepts fits the budget")
    node.report(on: snapshot)

    let hasGateway = snapshot.gateways.contains { $0.port == DrawnObjects.gatewayPort }
    let entries: [ProxyListener.Kind] =
      [.outbound(workload: FuzzedNode.client)] + (hasGateway ? [.gateway(port: DrawnObjects.gatewayPort)] : [])
    let ports = proxy.serve(snapshot, listeners: entries + [.outbound(workload: FuzzedNode.probe)])
    for port in ports.dropLast() {
      for host in DrawnObjects.hosts + ["web"] {
        let isAnswered = call(host, at: port, waiting: objects.mayDelay ? .milliseconds(20) : testTimeout)
        promise(isAnswered || objects.mayDelay, "a request for \(host) is answered")
      }
    }
    promise(call("nobody", at: must(ports.last), waiting: testTimeout), "the proxy goes on serving")
  }
}

/// Any text as objects: what is accepted is read back as it was stored, and compiles within the budget.
func fuzzObjects(_ bytes: [UInt8]) {
  let objects = ChangeSet([ConfigSource(name: "", bytes: bytes)]).objects
  // The budget is the node's own.
  guard !objects.isEmpty, !objects.contains(where: { $0.key == MeshConfiguration.key }) else { return }
  withinCaps {
    for object in objects where object.key.kind != .secret {
      promise((try? MeshObject.decode(canonical: object.canonical)) == object, "\(object.key) is read back as it was stored")
    }
    var node = FuzzedNode(backend: 1)
    node.apply(String(decoding: bytes, as: UTF8.self))
    promise(node.compile().isWhole, "what validation accepts fits the budget")
  }
}

private let proxy = FuzzedProxy()

/// The port of another proxy, which answers every request itself.
private let backend: UInt16 = {
  var node = FuzzedNode(backend: 1)
  let head = "apiVersion: networking.istio.io/v1, metadata: {name: all}"
  node.apply(
    """
    {\(head), kind: Gateway, spec: {selector: {app: gateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}}
    ---
    {\(head), kind: VirtualService, spec: {hosts: ['*'], gateways: [all], http: [{directResponse: {status: 200}}]}}
    """)
  return FuzzedProxy().serve(node.compile().snapshot, listeners: [.gateway(port: 80)])[0]
}()

/// Whether a response begins. Path and header are long, for the rules that copy them.
private func call(_ host: String, at port: UInt16, waiting timeout: Duration) -> Bool {
  let client = must(try? RawClient("127.0.0.1", port, timeout: timeout))
  let long = String(repeating: "a", count: 7_000)
  client.send("GET /\(long) HTTP/1.1\r\nhost: \(host)\r\nx-long: \(long)\r\norigin: https://a\r\n\r\n")
  return client.receive()?.starts(with: "HTTP/1.1 ".utf8) ?? false
}

/// The caps are far above what the budget allows, and far below what any product without it takes. Time is that of the processor, so
/// that a busy machine breaks no promise.
private func withinCaps(_ body: () -> Void) {
  func usage() -> (kibibytes: Int, seconds: Int) {
    var usage = rusage()
    getrusage(RUSAGE_SELF.rawValue, &usage)
    return (usage.ru_maxrss, usage.ru_utime.tv_sec + usage.ru_stime.tv_sec)
  }
  let before = usage()
  body()
  let after = usage()
  // A script may take 128 MiB.
  promise(after.kibibytes - before.kibibytes <= 512 << 10, "memory grew by \((after.kibibytes - before.kibibytes) >> 10) MiB")
  promise(after.seconds - before.seconds <= 120, "it took \(after.seconds - before.seconds) s")
}
