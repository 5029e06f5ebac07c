import FoundationEssentials
import Proxy
import TestSupport
import Testing

@testable import NodeSetup
@testable import Nodes

@Suite struct DocumentedDefaultsTests {
  /// What a node takes from a file that has this entry in one of its objects.
  private func settings(with entry: String, in object: Substring) throws -> String {
    func own(_ name: Substring) -> String { name == object ? entry : "" }
    let sections = ["ports", "certificates", "limits", "configuration", "kubernetesAPI"].map { "\($0): {\(own($0[...]))}" }
    let text = """
      {cluster: shop, nodes: [{name: a, address: 192.0.2.1, gateways: [{name: door, \(own("gateways"))}], \(own("nodes"))}],
      workloadUsers: [{user: root, namespace: shop, accounts: [web], \(own("workloadUsers"))}],
      \(sections.joined(separator: ", ")), \(own(""))}
      """
    var file = try ClusterFile(parsing: Array(text.utf8), path: "cluster.json")
    var proxy = ProxyOptions()
    file.limits.apply(to: &proxy)
    let waits = [proxy.headerTimeout, proxy.handshakeTimeout, proxy.idleTimeout, file.limits.foreignPortWait]
    file.limits = NodeLimits()
    // Sets and dictionaries have no order.
    return "\(waits) " + "\(file)".split { !$0.isLetter && !$0.isNumber }.sorted().joined(separator: " ")
  }

  /// The JSON of a default, unless the manual describes it in words.
  private func literal(_ cell: Substring) -> String? {
    if let number = cell.wholeMatch(of: #/(\d+)(?: \(.*\))?/#) { return String(number.output.1) }
    guard let code = cell.wholeMatch(of: #/`([^`]+)`/#)?.output.1 else { return nil }
    if code.wholeMatch(of: #/true|false|\d+|["\[].*/#) != nil { return String(code) }
    return code.contains("-") ? "\"\(code)\"" : nil
  }

  @Test func `a key that is left out has the default of the manual`() throws {
    let page = try String(contentsOfFile: Repository.path("docs/reference/cluster-file.md"), encoding: .utf8)
    var object: Substring = ""
    var column: Int?
    var compared = 0
    for line in page.split(separator: "\n") {
      if line.hasPrefix("## ") { object = line.split(separator: "`").dropFirst().first ?? "" }
      guard line.hasPrefix("| ") else { continue }
      let cells: [Substring] = line.split(separator: "|").map { $0.dropFirst().dropLast() }
      if cells[0] == "key" { column = cells.firstIndex(of: "default") }
      guard let column, cells[0].hasPrefix("`"), let value = literal(cells[column]) else { continue }
      let entry = "\(cells[0].dropFirst().dropLast()): \(value)"
      let isSame = try settings(with: entry, in: object) == settings(with: "", in: "")
      #expect(isSame, "the manual has the default \(entry) \(object)")
      compared += 1
    }
    #expect(compared > 25)
  }
}
