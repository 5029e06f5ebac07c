/// A left-aligned table with upper-case column heads, as kubectl prints them.
struct Table {
  private var heads: [String]
  private var rows: [[String]] = []
  /// The columns that show a state and are therefore coloured.
  private let stateColumns: Set<Int>
  /// Spaces between two columns.
  var gap: Int = 3

  init(_ heads: String..., states: Set<Int> = []) { self.init(columns: heads, states: states) }

  init(columns heads: [String], states: Set<Int> = []) {
    self.heads = heads
    stateColumns = states
  }

  mutating func row(_ cells: String...) { row(cells) }

  mutating func row(_ cells: [String]) { rows.append(cells.map { Terminal.clean($0.isEmpty ? "-" : $0) }) }

  var isEmpty: Bool { rows.isEmpty }

  /// Drops the trailing columns that do not fit, but keeps at least `columnsMin`. If the last of those is a
  /// comma-separated list that does not fit, it continues on the next line.
  func fitted(to width: Int, columnsMin: Int) -> Table {
    let widths = self.widths
    func fits(_ count: Int) -> Bool { widths.prefix(count).reduce(0, +) + gap * (count - 1) <= width }
    let count = (columnsMin...heads.count).last(where: fits) ?? columnsMin
    var table = Table(columns: Array(heads.prefix(count)), states: stateColumns)
    let lastColumnStart: Int = widths.prefix(count - 1).reduce(0) { $0 + $1 + gap }
    let wrap = WordWrap(width: width - lastColumnStart, separator: ",")
    // A row becomes one row for each line of its last cell. The other cells are filled only in the first.
    table.rows = rows.flatMap { row in
      wrap(row[count - 1].split(separator: ",", omittingEmptySubsequences: false)).enumerated().map { line, text in
        row.prefix(count - 1).map { line == 0 ? $0 : "" } + [text]
      }
    }
    table.gap = gap
    return table
  }

  /// The lines for standard output. In a narrow window, these columns are left out in turn until the others fit.
  ///
  /// - Parameter optional: the heads of the columns that may go. They must lie to the right of all columns that show a state.
  func lines(droppingInTurn optional: [String]) -> [String] {
    guard let window = Terminal.width, width > window else { return lines }
    var table = self
    table.gap = 2
    for head in optional where table.width > window {
      guard let column = table.heads.firstIndex(of: head) else { continue }
      table.heads.remove(at: column)
      for row in table.rows.indices { table.rows[row].remove(at: column) }
    }
    return table.lines
  }

  private var width: Int { widths.reduce(0, +) + gap * (heads.count - 1) }

  private var widths: [Int] {
    var widths = heads.map(\.count)
    for row in rows {
      for (column, cell) in row.enumerated() where column < widths.count { widths[column] = max(widths[column], cell.count) }
    }
    return widths
  }

  var lines: [String] {
    let widths = self.widths
    let head = format(heads, widths) { text, _ in Terminal.styled(text, .bold) }
    return [head] + rows.map { row in format(row, widths) { stateColumns.contains($1) ? Terminal.state($0) : $0 } }
  }

  private func format(_ cells: [String], _ widths: [Int], style: (String, Int) -> String) -> String {
    var line = ""
    for (column, cell) in cells.enumerated() {
      let last = column == cells.count - 1
      let padding = last || column >= widths.count ? "" : String(repeating: " ", count: widths[column] - cell.count + gap)
      line += style(cell, column) + padding
    }
    return line
  }
}
