import Primitives

/// Lists of objects are read and written by hand, as `Codable` does it but at a tenth of its cost: there may be tens of thousands.
extension StoredObjectInfo {
  public static func json(_ objects: [StoredObjectInfo]) -> [UInt8] {
    var bytes: [UInt8] = [ASCII.leftBracket]
    for object in objects {
      if bytes.count > 1 { bytes.append(ASCII.comma) }
      object.appendJSON(to: &bytes)
    }
    return bytes + [ASCII.rightBracket, ASCII.newline]
  }

  private func appendJSON(to bytes: inout [UInt8]) {
    let texts = [
      ("{\"apiVersion\":", apiVersion), (",\"kind\":", kind), (",\"namespace\":", namespace), (",\"name\":", name),
      (",\"yaml\":", yaml), (",\"json\":", json),
    ]
    for (name, text) in texts {
      bytes += name.utf8
      JSONText.append(text, to: &bytes)
    }
    bytes += ",\"creationIndex\":\(creationIndex),\"resourceVersion\":\(resourceVersion),\"enforced\":\(enforced)".utf8
    if let generation { bytes += ",\"generation\":\(generation)".utf8 }
    if let addresses { bytes += ",\"addresses\":[\(addresses.map(JSONText.quoted).joined(separator: ","))]".utf8 }
    let pairs = labels.sorted { $0.key < $1.key }.map { "\(JSONText.quoted($0.key)):\(JSONText.quoted($0.value))" }
    bytes += ",\"labels\":{\(pairs.joined(separator: ","))}}".utf8
  }

  /// Reads a list; fields of later versions are passed over.
  public static func list(parsing bytes: [UInt8]) throws(JSONError) -> [StoredObjectInfo] {
    var reader = JSONReader(bytes, depthMax: 16)
    var objects: [StoredObjectInfo] = []
    guard try reader.next() == .beginArray else { throw reader.problem("a list is expected") }
    while try reader.next() == .beginObject { objects.append(try StoredObjectInfo(&reader)) }
    return objects
  }

  private init(_ reader: inout JSONReader) throws(JSONError) {
    self.init(
      kind: "", apiVersion: "", namespace: "", name: "", labels: [:], creationIndex: 0, resourceVersion: 0, yaml: "", json: "",
      enforced: false)
    while case .name(let field)? = try reader.next() {
      switch field {
      case "kind": kind = try reader.text()
      case "apiVersion": apiVersion = try reader.text()
      case "namespace": namespace = try reader.text()
      case "name": name = try reader.text()
      case "yaml": yaml = try reader.text()
      case "json": json = try reader.text()
      case "creationIndex": creationIndex = try reader.unsigned()
      case "resourceVersion": resourceVersion = try reader.unsigned()
      case "generation": generation = Int(clamping: try reader.unsigned())
      case "enforced": enforced = try reader.next() == .bool(true)
      case "labels":
        _ = try reader.next()
        while case .name(let key)? = try reader.next() { labels[key] = try reader.text() }
      case "addresses":
        _ = try reader.next()
        var list: [String] = []
        while case .string(let address)? = try reader.next() { list.append(address) }
        addresses = list
      default: try reader.skipValue()
      }
    }
  }
}
