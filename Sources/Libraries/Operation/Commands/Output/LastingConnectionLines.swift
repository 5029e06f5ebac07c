import AdminProtocol
import Primitives

/// The `status` lines about anything other than workloads that keeps connections open or ports closed.
func lastingConnectionLines(_ status: NodeStatus) -> [String] {
  var lines: [String] = []
  if !status.replacedProcesses.isEmpty {
    var table = Table("REPLACED PROCESS", "VERSION", "AGE", "CONNECTIONS", "ENDS")
    for one in status.replacedProcesses {
      let end =
        one.endsInSeconds.map { "within \(age($0))" } ?? (one.version == nil ? "at its drain time" : "with its last connection")
      table.row("\(one.process)", one.version ?? "earlier", age(one.ageSeconds), one.connections.map { "\($0)" } ?? "-", end)
    }
    lines += [""] + table.lines
  }
  if let holders = status.floatingAddresses, !holders.isEmpty {
    var table = Table("FLOATING ADDRESS", "HOLDER")
    for (address, node) in holders.sorted(by: { $0.key < $1.key }) { table.row(address, node) }
    lines += [""] + table.lines
  }
  if !status.stoppedUnits.isEmpty {
    var table = Table("STOPPED UNIT", "PORTS CLOSED TO OTHER HOSTS")
    for unit in status.stoppedUnits { table.row(unit.unit, unit.closedPorts.map { "\($0)" }.joined(separator: ", ")) }
    lines += [""] + table.lines
  }
  let count = status.leftoverConnections
  if count > 0 {
    lines += ["", "Detached applications still have \(count) \(count == 1 ? "connection" : "connections") through this node."]
  }
  let units = status.unitsToRestart
  if count > 0 || !status.replacedProcesses.isEmpty, !units.isEmpty {
    lines.append("These detached units may keep connections until they are restarted: \(units.joined(separator: ", ")).")
  }
  return lines
}
