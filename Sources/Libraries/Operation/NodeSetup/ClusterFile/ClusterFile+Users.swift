import MeshObjects
import Primitives

/// `workloadUsers` and `viewerGroup`: the rights of users who may not use the admin socket.
extension ClusterFile {
  static func grants(of object: inout ClusterFileObject, path: String) throws(ClusterFileError) -> [WorkloadGrant] {
    guard try object.optionalObject("workloadUsers") != nil else { return [] }
    return try object.list("workloadUsers").map { node throws(ClusterFileError) in try WorkloadGrant(node, path: path) }
  }

  /// Returns the cluster file's text with the grant added, preserving everything else as written.
  public static func adding(_ grant: WorkloadGrant, to bytes: [UInt8], path: String) throws(ClusterFileError) -> [UInt8] {
    let existingGrants = try ClusterFile(parsing: bytes, path: path).workloadUsers
    var text = String(decoding: bytes, as: UTF8.self)
    if let list = text.firstMatch(of: #/"workloadUsers"\s*:\s*\[/#) {
      text.insert(contentsOf: "\n    \(grant.json)\(existingGrants.isEmpty ? "" : ",")", at: list.range.upperBound)
    } else if let brace = text.firstIndex(of: "{") {
      text.insert(contentsOf: "\n  \"workloadUsers\": [\n    \(grant.json)\n  ],", at: text.index(after: brace))
    }
    // Validate the grant by itself, so that its errors are reported as such. Then check that the edit has added exactly it.
    for node in YAMLParser.parse(Array(grant.json.utf8)).documents { _ = try WorkloadGrant(node, path: "the new grant") }
    guard (try? ClusterFile(parsing: Array(text.utf8), path: path))?.workloadUsers == [grant] + existingGrants else {
      throw ClusterFileError("\(path) is not plain JSON; add this to its list workloadUsers yourself: \(grant.json)")
    }
    return Array(text.utf8)
  }
}

extension WorkloadGrant {
  fileprivate init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "a grant of workloadUsers")
    self.init(
      user: try object.string("user"), namespace: try object.label("namespace").string,
      accounts: try object.optionalStrings("accounts") ?? [], services: try object.optionalStrings("services") ?? [])
    for (key, names) in [("accounts", accounts), ("services", services)] {
      for name in names where name != Self.wildcard {
        do { _ = try DNSLabel(name) } catch { throw object.problem(key, error.description) }
      }
    }
    labels = try object.optionalStringMap("labels") ?? [:]
    for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
      if let problem = NameForm.labelProblem(key: key, value: value == Self.wildcard ? "" : value) {
        throw object.problem("labels", problem)
      }
    }
    ports = try object.optionalPorts("ports")
    capture = try object.optionalBool("capture") ?? false
    gateway = try object.optionalBool("gateway") ?? false
    try object.finish()
    guard !accounts.isEmpty else { throw object.problem("accounts", #"name at least one, such as ["reviews"]"#) }
  }

  fileprivate var json: String {
    func list(_ items: [String]) -> String { items.joined(separator: ", ") }
    let quoted: (String) -> String = { JSONText.quoted($0) }
    var fields = [
      #""user": \#(quoted(user))"#, #""namespace": \#(quoted(namespace))"#, #""accounts": [\#(list(accounts.map(quoted)))]"#,
      #""services": [\#(list(services.map(quoted)))]"#,
    ]
    let pairs = labels.map { "\(quoted($0.key)): \(quoted($0.value))" }.sorted()
    if !pairs.isEmpty { fields.append(#""labels": {\#(list(pairs))}"#) }
    if !ports.isEmpty { fields.append(#""ports": \#(ports)"#) }
    if capture { fields.append(#""capture": true"#) }
    if gateway { fields.append(#""gateway": true"#) }
    return "{ \(list(fields)) }"
  }
}
