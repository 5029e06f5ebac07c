import AdminProtocol

/// The mesh's own refusals under a heading, after an empty line; nothing where there are none.
func refusalLines(_ refusals: [RefusalInfo]) -> [String] {
  guard !refusals.isEmpty else { return [] }
  var table = Table("FROM", "TO", "REASON", "LAST MINUTE", "15 MINUTES", "LAST AT", "DETAIL")
  for one in refusals {
    table.row(
      one.source, one.destination, one.reason, "\(one.lastMinute)", "\(one.count)", String(one.last.dropFirst(11).prefix(8)),
      one.detail)
  }
  return ["", "Refused by the mesh:"] + table.lines(droppingInTurn: ["15 MINUTES", "LAST AT", "DETAIL", "LAST MINUTE"])
}
