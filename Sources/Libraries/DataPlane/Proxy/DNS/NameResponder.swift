import Networking
import Primitives
import SnapshotModel
import Traffic

/// Answers the DNS requests of one captured workload: names of the mesh by the snapshot, all else by name servers.
struct NameResponder {
  /// `WorkloadFacts.key`
  let workload: String
  private let worker: Worker

  typealias Send = (_ response: [UInt8], _ isLast: Bool) -> Void

  init(for workload: String, _ worker: Worker) {
    self.workload = workload
    self.worker = worker
  }

  /// - Parameters:
  ///   - message: a DNS message for which `DNSQuestion.isRequest` is true.
  ///   - server: finds the name server that the application has sent the message to.
  ///   - send: is called once, perhaps before this returns. A zone transfer calls it for each message, and finally with an empty one.
  func answer(_ message: [UInt8], isDatagram: Bool, server: () -> SocketAddress?, _ send: @escaping Send) {
    let snapshot = worker.state.snapshot
    let local = worker.state.localWorkload(key: workload).map { snapshot.localWorkloads[$0] }
    let table = local?.outbound
    let network = local?.containerNetwork
    let host = worker.dns.forwarder.host(worker)
    func forward(_ request: [UInt8], then: @escaping Send) {
      let chosen = server()
      // Reject a container's query sent directly to the node's port, which would let it use the host's name servers.
      if network != nil, let chosen, chosen.port != NameForwarder.port { return then(DNSQuestion.failure(of: request), true) }
      // Apply egress limits to the name server, so that DNS cannot bypass them. The container engine's server is local.
      func isAllowed(_ server: SocketAddress) -> Bool {
        if worker.state.admitsAnyServer(table: table) || host.servers.contains(server) { return true }
        return network != nil && server.ip?.inwardKind != nil
      }
      let asked = chosen.flatMap { isAllowed($0) ? $0 : nil }
      worker.dns.forwarder.forward(
        request, isDatagram: isDatagram, to: asked, from: asked == nil ? nil : network, worker, then: then)
    }
    guard let question = DNSQuestion(message) else { return forward(message, then: send) }
    var name = question.name
    // Ask the container engine about aliases, which only it knows. Its own upstream queries are captured too.
    if let service = local?.service(aliased: name, in: snapshot, worker.state.workloadAddresses.value),
      let asked = server()?.ip, asked.isLoopback || network?.container?.isOnLink(asked) == true
    {
      name = service
    }
    // Ignore search domains for containers: they query short names unqualified, so a qualified name is not a service.
    let searchDomains = network == nil ? host.searchDomains : []
    switch MeshZone(table: table, in: snapshot).answer(to: name, question.kind, searchDomains: searchDomains) {
    case .records(let records):
      let aliases = records.prefix { $0.kind == .cname }
      var others = Array(records[aliases.endIndex...])
      worker.random.shuffle(&others)
      let reply = question.reply(.noError, aliases + others, isDatagram: isDatagram)
      guard let engine = EngineNames(about: name, in: network, worker, askedOf: server) else { return send(reply, true) }
      engine.decide(question, meaning: name, for: workload) { asked in
        guard let asked else { return send(reply, true) }
        worker.dns.forwarder.forward(message, isDatagram: isDatagram, to: asked, from: network, worker, then: send)
      }
    case .unknown: send(question.reply(table == nil ? .serverFailure : .nameError, isDatagram: isDatagram), true)
    case .loop: send(question.reply(.serverFailure, isDatagram: isDatagram), true)
    case .elsewhere: forward(message, then: send)
    // Resolve the alias target as well, because stub resolvers do not follow CNAMEs.
    case .alias(let aliases, let target):
      forward(question.query(for: target)) { response, isLast in
        guard isLast else { return }
        guard let found = DNSResponse(response, to: question.kind) else { return send(DNSQuestion.failure(of: message), true) }
        let records = aliases + found.records.owned(by: target)
        send(question.reply(found.code, records, isDatagram: isDatagram, isTruncated: found.isTruncated), true)
      }
    }
  }
}

/// A worker thread's DNS tables for the current serving state, each built when a captured workload first needs it.
struct NameTables {
  private var generation = UInt64.max
  /// By index into the snapshot's `tcp`.
  private var tables: [Int: NameTable] = [:]

  mutating func table(ofLocalWorkload local: Int, in state: ServingState) -> NameTable? {
    guard state.snapshot.localWorkloads.indices.contains(local) else { return nil }
    if generation != state.generation {
      generation = state.generation
      tables = [:]
    }
    let index = state.snapshot.localWorkloads[local].outbound
    if let known = tables[index] { return known }
    guard state.snapshot.tcp.indices.contains(index) else { return nil }
    tables[index] = NameTable(state.snapshot.tcp[index], in: state.snapshot)
    return tables[index]
  }
}
