import AdminProtocol
import MeshObjects
import Primitives

/// The objects that `get` asks for, and their output format.
struct ObjectQuery {
  /// The names asked for, each perhaps with a kind of its own; empty: all.
  let names: [Name]
  /// The namespaces that are searched, in words.
  let place: String
  /// The query string of the request to the node.
  let parameters: String
  private let selector: LabelQuery?
  private let format: Format
  private let showsLabels: Bool

  enum Format: String, CaseIterable { case table, wide, name, yaml, json }

  /// An object name from the command line, with its kind prefix.
  struct Name {
    /// The kind as the user typed it.
    let kind: String
    let name: String

    func means(_ object: StoredObjectInfo) -> Bool {
      guard name == object.name else { return false }
      return kind.split(separator: ",").contains { ObjectKind(named: String($0)) == object.objectKind }
    }
  }

  /// The one kind that is asked for; nil if there are several.
  private let onlyKind: ObjectKind?

  init(_ arguments: Arguments) throws {
    let operands = arguments.operands
    // The kinds that are asked for, separated by commas; nil for all kinds.
    let kind: String?
    if let first = operands.first, first.contains("/") {
      names = try operands.map { operand throws(UsageError) in
        let parts = operand.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts.contains("") else {
          throw UsageError("after KIND/NAME, every further argument must be KIND/NAME, not '\(operand)'")
        }
        return Name(kind: parts[0], name: parts[1])
      }
      kind = names.map(\.kind).joined(separator: ",")
    } else {
      kind = operands.first.flatMap { $0 == "all" ? nil : $0 }
      names = operands.dropFirst().map { Name(kind: kind ?? ObjectKind.allNames, name: $0) }
    }
    try Hints.check(kinds: kind ?? "")
    showsLabels = arguments.flag("show-labels")
    guard let format = Format(rawValue: arguments.value("output") ?? OptionDefault.output.rawValue) else {
      throw UsageError("-o is table, wide, name, json or yaml, not '\(arguments.value("output") ?? "")'")
    }
    self.format = format
    selector = try arguments.value("selector").map { text throws(UsageError) in try LabelQuery(text) }
    let kinds = Set((kind ?? "").split(separator: ",").map { ObjectKind(named: String($0)) })
    onlyKind = kinds.count == 1 ? kinds.first ?? nil : nil
    let namespace = arguments.flag("all-namespaces") ? nil : arguments.namespace
    place = namespace.map { "namespace \($0)" } ?? Self.anywhere
    let consistent = arguments.flag("consistent") ? "true" : nil
    let name = names.count == 1 ? names[0].name : nil
    // The node sends only what the output needs. A table of a single kind has further columns, except in a watch.
    let form: ObjectForm =
      switch format {
      case _ where arguments.command == Command.edit.name: .yaml
      case .yaml: .yaml
      case .json: .json
      case .name: .row
      case _ where kinds.count == 1 && !arguments.flag("watch"): .columns
      case .wide: .wide
      case .table: .row
      }
    let pairs = [
      ("kind", kind), ("name", name), ("namespace", namespace), ("consistent", consistent), ("form", form.rawValue),
    ]
    parameters = pairs.compactMap { key, value in value.map { "\(key)=\(queryEscaped($0))" } }.joined(separator: "&")
  }

  func selects(_ object: StoredObjectInfo) -> Bool {
    let matchesName = names.isEmpty || names.contains { $0.means(object) }
    return matchesName && (selector?.matches(object.labels) ?? true)
  }

  func objects(_ client: AdminClient) throws -> [StoredObjectInfo] {
    try client.objects(parameters).filter(selects)
  }

  /// Fails with a line for each name that none of the objects has.
  func checkAllThere(_ objects: [StoredObjectInfo]) throws(CommandFailure) {
    let missing = names.filter { name in !objects.contains { name.means($0) } }
    guard !missing.isEmpty else { return }
    let lines = missing.map { name in
      let kind = name.kind.contains(",") ? "such object" : name.kind
      return "there is no \(kind) '\(name.name)' in \(place)"
    }
    throw CommandFailure(lines.joined(separator: "\n"))
  }

  // MARK: Showing

  func show(_ objects: [StoredObjectInfo], asking client: AdminClient) throws {
    switch format {
    case .table, .wide:
      if objects.isEmpty {
        let labelled = selector == nil ? "" : " with these labels"
        var sentences = ["No objects\(labelled) found in \(place)."]
        if place != Self.anywhere { sentences.append("Look everywhere with -A.") }
        if onlyKind == .gateway { sentences.append("Those of the Gateway API are listed by: mesh-node get gtw.") }
        if selector == nil { sentences.append("Create some with: mesh-node apply -f FILE") }
        return Terminal.line(sentences.joined(separator: " "))
      }
      let gateways = onlyKind == .gateway ? try client.call(AdminAPI.gateways) : []
      let columns = onlyKind.map { Server.code.columns(of: objects, $0, gateways: gateways) } ?? []
      var table = Table(columns: heads(with: columns.map(\.head)))
      for (row, object) in objects.enumerated() { table.row(cells(object, with: columns.map { $0.cells[row] })) }
      Terminal.write(table.lines.joined(separator: "\n") + "\n")
    case .name: for object in objects { Terminal.line(Terminal.clean(object.resourceName)) }
    case .yaml: Terminal.write(objects.map(\.versionedYAML).joined(separator: "---\n"))
    case .json:
      let items = objects.map(\.versionedJSON)
      Terminal.line(names.count == 1 && items.count == 1 ? items[0] : jsonList(of: items))
    }
  }

  /// Prints one watch event, on a single line if the format is line-based.
  func show(_ type: ObjectEvent.Kind, _ object: StoredObjectInfo, isFirst: Bool) {
    switch format {
    case .table, .wide:
      if isFirst { Terminal.line(Self.line(["EVENT"] + heads())) }
      Terminal.line(Self.line([type.rawValue] + cells(object).map { $0.isEmpty ? "-" : Terminal.clean($0) }))
    case .name: Terminal.line("\(type.rawValue) \(Terminal.clean(object.resourceName))")
    case .yaml: Terminal.write("\(isFirst ? "" : "---\n")# \(type.rawValue)\n\(object.versionedYAML)")
    case .json: Terminal.line("{\"type\":\"\(type.rawValue)\",\"object\":\(object.versionedJSON)}")
    }
  }

  private static let anywhere = "any namespace"

  private func heads(with ofKind: [String] = []) -> [String] {
    var heads = ["KIND", "NAMESPACE", "NAME"] + ofKind + ["VERSION", "ENFORCED"]
    if format == .wide { heads += ["CREATED", "API VERSION", "ADDRESSES"] }
    if format == .wide || showsLabels { heads.append("LABELS") }
    return heads
  }
  /// Later rows are unknown, so the columns of a watch have at least these widths.
  private static let widths = [10, 22, 16, 28, 9, 10, 9, 34, 16]

  private func cells(_ object: StoredObjectInfo, with ofKind: [String] = []) -> [String] {
    let short =
      [object.kind, object.namespace, object.name] + ofKind + ["\(object.resourceVersion)", object.enforced ? "yes" : "no"]
    guard format == .wide || showsLabels else { return short }
    let labels = object.labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
    let addresses = object.addresses?.joined(separator: ",") ?? ""
    return short + (format == .wide ? ["\(object.creationIndex)", object.apiVersion, addresses] : []) + [labels]
  }

  private static func line(_ cells: [String]) -> String {
    cells.enumerated().map { column, cell -> String in
      let isLast = column == cells.count - 1
      if isLast { return cell }
      let width = column < widths.count ? widths[column] : 0
      return cell + String(repeating: " ", count: max(1, width - cell.count))
    }.joined()
  }
}

/// A Kubernetes `List` of objects that are JSON already.
func jsonList(of items: [String]) -> String {
  "{\"apiVersion\":\"v1\",\"items\":[\(items.joined(separator: ",\n"))],\"kind\":\"List\"}"
}

/// The objects that a watch has shown. With a label selector, objects can appear and vanish without being created or deleted.
struct ShownObjects {
  private let query: ObjectQuery
  private var shown: [String: StoredObjectInfo] = [:]
  private var isFirst = true

  init(_ query: ObjectQuery) { self.query = query }

  mutating func show(_ event: ObjectEvent) {
    let key = Self.key(of: event.object)
    let isWanted = event.type != .deleted && query.selects(event.object)
    let earlier = shown[key]
    guard isWanted || earlier != nil else { return }
    // After a failover, the new node replays all objects, so skip those already shown.
    if event.type == .added, let earlier, earlier.resourceVersion >= event.object.resourceVersion { return }
    shown[key] = isWanted ? event.object : nil
    if isWanted {
      query.show(earlier == nil ? .added : .modified, event.object, isFirst: isFirst)
    } else {
      query.show(.deleted, event.object, isFirst: isFirst)
    }
    isFirst = false
  }

  /// Shows the deletions that were missed while no node sent events.
  mutating func catchUp(with client: AdminClient) throws {
    guard !shown.isEmpty else { return }
    let present = Set(try query.objects(client).map(Self.key))
    for (key, object) in shown.sorted(by: { $0.key < $1.key }) where !present.contains(key) {
      shown[key] = nil
      query.show(.deleted, object, isFirst: false)
    }
  }

  private static func key(of object: StoredObjectInfo) -> String { "\(object.namespace) \(object.resourceName)" }
}

extension ObjectKind {
  fileprivate static var allNames: String { allCases.map(\.rawValue).joined(separator: ",") }
}

extension StoredObjectInfo {
  /// The object's kind; nil if only a later version knows it.
  var objectKind: ObjectKind? {
    let parts = apiVersion.split(separator: "/")
    return ObjectKind(group: parts.count == 2 ? String(parts[0]) : "", documentKind: kind)
  }

  /// The `kind/name` that `get` and `delete` accept. It includes the API group if two groups share the kind's name.
  var resourceName: String { "\((objectKind?.rawValue ?? kind).lowercased())/\(name)" }

  /// The object with its generation and the version it was read at.
  var versionedYAML: String {
    let generation = generation.map { "\n  generation: \($0)" } ?? ""
    return Self.insert("\(generation)\n  resourceVersion: \"\(resourceVersion)\"", after: "\nmetadata:", in: yaml)
  }

  /// The JSON form of `versionedYAML`. Keys are sorted and quotes escaped, so the first `"metadata":{` is the object's own.
  var versionedJSON: String {
    let generation = generation.map { "\"generation\":\($0)," } ?? ""
    return harmless(
      json: Self.insert("\(generation)\"resourceVersion\":\"\(resourceVersion)\",", after: "\"metadata\":{", in: json))
  }

  private static func insert(_ text: String, after mark: String, in whole: String) -> String {
    guard let end = whole.utf8.firstRange(of: mark.utf8)?.upperBound else { return whole }
    return String(decoding: Array(whole.utf8[..<end]) + Array(text.utf8) + Array(whole.utf8[end...]), as: UTF8.self)
  }
}
