import MeshObjects

/// The gateway VIPs in `status`, with the reasons why nodes cannot hold them.
func gatewayVIPLines(_ holdings: [VIPOwnership]) -> [String] {
  if holdings.isEmpty { return [] }
  var table = Table("MOVING ADDRESS", "HOLDER", "STANDBY", "GATEWAYS")
  for holding in holdings {
    let standby = holding.standby.isEmpty ? "-" : holding.standby.joined(separator: ",")
    table.row(holding.address, holding.holder ?? "-", standby, holding.gateways.joined(separator: ","))
  }
  let obstacles = holdings.flatMap { holding in holding.obstacles.map { "\(holding.address) cannot move to \($0)" } }
  return [""] + table.lines + obstacles.map { "  \(Terminal.styled("note", .yellow)) \(Terminal.clean($0))" }
}
