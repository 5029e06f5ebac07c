import AdminProtocol
import Primitives

/// The xDS clients in `status`, with what they have rejected or cannot be given.
func xdsClientLines(_ clients: [XDSClientStatus]) -> [String] {
  if clients.isEmpty { return [] }
  let types = ["CDS", "EDS", "LDS", "RDS", "SDS"]
  var table = Table(columns: ["XDS CLIENT", "PROCESS", "AGENT", "PROTOCOL"] + types)
  var notes: Set<String> = []
  for client in clients {
    let name = "\(client.namespace)/\(client.workload)"
    let states = types.map { type in client.resources.first { $0.type == type }.map { "\($0.count) \($0.state.rawValue)" } ?? ""
    }
    table.row([name, "\(client.process)", client.agent, client.isDelta ? "delta" : "SotW"] + states)
    notes.formUnion(client.limitations.map { "\(name): \($0)" })
    for own in client.resources { if let error = own.error { notes.insert("\(name) rejected \(own.type): \(error)") } }
  }
  return [""] + table.lines + notes.sorted().map { "  \(Terminal.styled("note", .yellow)) \(Terminal.clean($0))" }
}
