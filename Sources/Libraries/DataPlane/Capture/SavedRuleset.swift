/// An nftables rules file, either saved from `nft list ruleset` or written by hand.
///
/// A saved file may contain the mesh's tables, which name cgroups that do not exist at boot. nft loads a file in one
/// transaction, so those tables would keep the whole firewall from loading. This type separates them from the rest of the file.
public struct SavedRuleset: Sendable {
  /// The names of the mesh's tables in it.
  public private(set) var meshTables: [String] = []
  /// The file's contents without the mesh's tables.
  public private(set) var remainder: [UInt8] = []
  /// The patterns of its `include` statements.
  public private(set) var includes: [String] = []

  private static let tablePrefixes: [String] = [HostRules.ownedTablePrefix, "mesh_closed_", "mesh_probe_"]

  public init(_ bytes: [UInt8]) {
    var table: (name: String, lines: [UInt8], depth: Int)?
    var start = 0
    while start < bytes.count {
      let end = bytes[start...].firstIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? bytes.count
      let line = bytes[start..<end]
      start = end
      let words = String(decoding: line, as: UTF8.self).split(whereSeparator: \.isWhitespace)
      if table == nil, words.count >= 4, words[0] == "table", words[3] == "{", Self.isOfMesh(words[2]) {
        table = (String(words[2]), [], 0)
      }
      guard var open = table.take() else {
        if words.count >= 2, words[0] == "include" { includes.append(words[1].filter { $0 != "\"" && $0 != ";" }) }
        remainder += line
        continue
      }
      open.lines += line
      open.depth += Self.depthChange(in: line)
      if open.depth > 0 { table = open } else if !meshTables.contains(open.name) { meshTables.append(open.name) }
    }
    // Keep an unterminated table, because its lines may include the operator's own rules.
    remainder += table?.lines ?? []
  }

  private static func isOfMesh(_ name: Substring) -> Bool {
    name == HostRules.baseTableName || tablePrefixes.contains(where: name.hasPrefix)
  }

  private static func depthChange(in line: ArraySlice<UInt8>) -> Int {
    var change = 0
    var isQuoted = false
    for byte in line {
      switch byte {
      case UInt8(ascii: "\""): isQuoted.toggle()
      case UInt8(ascii: "#") where !isQuoted: return change
      case UInt8(ascii: "{") where !isQuoted: change += 1
      case UInt8(ascii: "}") where !isQuoted: change -= 1
      default: break
      }
    }
    return change
  }
}
