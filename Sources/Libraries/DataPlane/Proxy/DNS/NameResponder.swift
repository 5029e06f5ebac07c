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
  ///   - message: passes `DNSQuestion.isRequest`.
  ///   - server: finds the name server that the application has sent it to.
  ///   - send: is called once, perhaps before this returns; for a zone transfer once for each message, and at its end with none.
  func answer(_ message: [UInt8], isDatagram: Bool, server: () -> SocketAddress?, _ send: @escaping Send) {
    let snapshot = worker.state.snapshot
    let local = worker.state.localWorkload(key: workload).map { snapshot.localWorkloads[$0] }
    let table = local?.outbound
    let network = local?.containerNetwork
    let host = worker.nameForwarder.host(worker)
    func forward(_ request: [UInt8], then: @escaping Send) {
      let chosen = server()
      // A container that calls the node's port itself would get the host's name servers.
      if network != nil, let chosen, chosen.port != NameForwarder.port { return then(DNSQuestion.failure(of: request), true) }
      // Port 53 must be no way round the limits on calls out of the mesh. An engine's server lies on the container's host.
      let asked = chosen.flatMap {
        worker.state.admitsAnyServer(table: table) || host.servers.contains($0) || network != nil && $0.ip?.inwardKind != nil
          ? $0 : nil
      }
      worker.nameForwarder.forward(
        request, isDatagram: isDatagram, to: asked, from: asked == nil ? nil : network, worker, then: then)
    }
    guard let question = DNSQuestion(message) else { return forward(message, then: send) }
    var name = question.name
    // Only the engine knows aliases. Its own queries to the site's servers are captured too.
    if let service = local?.service(aliased: name, in: snapshot, worker.state.workloadAddresses.value),
      let asked = server()?.ip, asked.isLoopback || network?.container?.isOnLink(asked) == true
    {
      name = service
    }
    // A container asks for a short name as it is, so a name in the site's domain means the site's server.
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
        worker.nameForwarder.forward(message, isDatagram: isDatagram, to: asked, from: network, worker, then: send)
      }
    case .unknown: send(question.reply(table == nil ? .serverFailure : .nameError, isDatagram: isDatagram), true)
    case .loop: send(question.reply(.serverFailure, isDatagram: isDatagram), true)
    case .elsewhere: forward(message, then: send)
    // The resolvers of programs do not follow a CNAME themselves.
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

/// A worker's name tables, each made when a captured workload first needs it in a state.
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
