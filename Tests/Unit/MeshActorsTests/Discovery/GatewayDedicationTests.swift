import MeshObjects
import Primitives
import Testing

@testable import Consensus
@testable import MeshActors

/// What the Raft log keeps of the Gateways that have gateways of their own.
@Suite struct GatewayDedicationTests {
  private typealias Dedication = GatewayDedications.Dedication

  private struct Log {
    var state = ControlState()
    var dedications: GatewayDedications { GatewayDedications(in: state) }

    mutating func commit(puts: [ObjectPut] = [], _ records: AuxiliaryChange?) throws {
      let change = ObjectTransaction(
        puts: puts, id: TransactionID(high: 0, low: state.applied.index.number), epoch: state.roles[.configuration].epoch,
        author: "", auxiliary: records)
      let command: ControlCommand = .configuration(change)
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }

    /// Remembers a gateway's service as 0.6.0 does.
    mutating func mark(_ service: String) {
      for prefix in ["", "_gateway."] {
        state.addresses["\(prefix)\(service).default.svc.cluster.local"] = ServiceAddress(
          host: UInt16(state.addresses.count + 1))
      }
    }
  }

  private static func key(_ name: String) -> ObjectKey { ObjectKey(kind: .kubernetesGateway, namespace: "default", name: name) }

  @Test func `a Gateway stays dedicated until the gateway of each node has been removed`() throws {
    var log = Log()
    let both: [Dedication] = ["n2", "n3"].map { Dedication(of: Self.key("admin"), on: $0) }
    try log.commit(log.dedications.change(recording: Set(both)))
    #expect(log.dedications.change(recording: []) == nil && log.dedications.nodes == [Self.key("admin"): ["n2", "n3"]])
    try log.commit(log.dedications.change(recording: [], ending: [both[0]]))
    #expect(log.dedications.gateways == [Self.key("admin")])
    try log.commit(log.dedications.change(recording: [], ending: [both[1]]))
    #expect(log.dedications.gateways == [])
  }

  @Test func `the marks of the last release hold at once, outlive their addresses, and revive nothing`() throws {
    var log = Log()
    let text = """
      {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {gatewayClassName: istio, listeners: [{name: a, port: 80,
        protocol: HTTP}]}, metadata: {name: shop, annotations: {gateway.istio.io/name-override: edge}}}
      """
    let shop = try #require(ChangeSet([ConfigSource(name: "a.yaml", text: text)]).objects.first)
    try log.commit(puts: [ObjectPut(key: RecordKey(shop.key), bytes: shop.canonical)], nil)
    log.mark("admin-istio")
    log.mark("edge")
    #expect(log.dedications.gateways == [Self.key("admin"), shop.key])
    try log.commit(log.dedications.change(recording: [], ending: [Dedication(of: shop.key, on: "")]))
    #expect(log.dedications.gateways == [Self.key("admin")] && log.dedications.change(recording: []) == nil)
    log.state.addresses = AddressTable()
    #expect(log.dedications.gateways == [Self.key("admin")])
  }
}
