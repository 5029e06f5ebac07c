import Primitives
import SnapshotModel
import Traffic

/// Answers the DNS queries of one captured workload: names of the mesh by the snapshot, others by the host's name servers.
struct NameResponder {
  /// `WorkloadFacts.key`
  let workload: String
  private let worker: Worker

  init(for workload: String, _ worker: Worker) {
    self.workload = workload
    self.worker = worker
  }

  /// `send` is called at most once, perhaps before this returns.
  func answer(_ message: [UInt8], isDatagram: Bool, _ send: @escaping ([UInt8]) -> Void) {
    let question: DNSQuestion
    do throws(DNSQuestion.Problem) { question = try DNSQuestion(message) } catch {
      if let reply = DNSQuestion.reply(to: message, error) { send(reply) }
      return
    }
    let state = worker.state
    let names = state.localWorkload(key: workload).flatMap { worker.nameTables.table(ofLocalWorkload: $0, in: state) }
    switch (names ?? NameTable(TCPRouteTable(), domain: state.snapshot.settings.domain)).answer(to: question.name) {
    case .addresses(let addresses):
      send(question.reply(addresses: addresses, seconds: NameLimits.addressSeconds, isDatagram: isDatagram))
    case .endpoints(var addresses):
      worker.random.shuffle(&addresses)
      send(question.reply(addresses: addresses, seconds: NameLimits.endpointSeconds, isDatagram: isDatagram))
    case .unknown:
      let code: DNSQuestion.Code = names == nil ? .serverFailure : .nameError
      send(question.reply(code, seconds: NameLimits.unknownSeconds, isDatagram: isDatagram))
    case .elsewhere:
      ForwardedQuestion.ask(question, message, isDatagram: isDatagram, worker) { reply in
        send(reply ?? question.reply(.serverFailure, seconds: 0, isDatagram: isDatagram))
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
    if generation != state.generation { (generation, tables) = (state.generation, [:]) }
    let index = state.snapshot.localWorkloads[local].outbound
    if let known = tables[index] { return known }
    guard state.snapshot.tcp.indices.contains(index) else { return nil }
    tables[index] = NameTable(state.snapshot.tcp[index], in: state.snapshot)
    return tables[index]
  }
}
