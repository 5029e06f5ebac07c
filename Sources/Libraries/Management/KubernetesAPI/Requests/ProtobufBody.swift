import Primitives
import Protobuf

/// Reads the protobuf in which typed Go clients write Kubernetes' own kinds, into the JSON that it stands for.
enum ProtobufBody {
  static let contentType = "application/vnd.kubernetes.protobuf"
  private static let magic = Array("k8s\0".utf8)

  /// Name and type by field number.
  typealias Message = [Int: (name: String, type: FieldType)]

  indirect enum FieldType: Sendable {
    /// Go writes every field that is no pointer, so an empty string or a zero means absent.
    case string, integer, flag
    /// Pointers in Go: written only when set.
    case bool, optionalInteger, optionalString
    case bytes, json, time, microTime, intOrString
    case message(Message)
    /// A message whose fields are inlined into its parent in JSON.
    case inline(Message)
    case repeated(FieldType)
    case map(FieldType)
    /// Set by the server alone.
    case ignored
  }

  static func decode(_ body: [UInt8]) throws -> JSONValue {
    do {
      guard body.starts(with: magic) else { throw ProtobufError.malformed }
      let (typeMeta, raw) = try pair(ProtobufReader(body.dropFirst(magic.count)))
      let (apiVersion, kind) = try pair(ProtobufReader(typeMeta?.bytes ?? []))
      guard let schema = ProtobufSchemas.schema(of: try text(kind), in: try text(apiVersion)) else {
        throw StatusError(.unsupportedMediaType, "cannot read \(try text(kind)) as protobuf; send application/json")
      }
      var object = try decode(ProtobufReader(raw?.bytes ?? []), as: schema, named: try text(kind))
      object[at: "apiVersion"] = .string(try text(apiVersion))
      object[at: "kind"] = .string(try text(kind))
      return object
    } catch let error where !(error is StatusError) {
      throw StatusError(.badRequest, "the protobuf body is \(error)")
    }
  }

  private static func decode(_ message: ProtobufReader, as schema: Message, named name: String) throws -> JSONValue {
    var reader = message
    var object: JSONValue = [:]
    var lists: [String: [JSONValue]] = [:]
    while let field = try reader.next() {
      guard let (member, type) = schema[field.number] else {
        if field.unsigned == 0 || field.bytes?.isEmpty == true { continue }
        throw StatusError(.badRequest, "protobuf field \(field.number) of \(name) is unknown; send application/json")
      }
      switch type {
      case .repeated(let item): lists[member, default: []].append(try value(field, as: item, named: member) ?? "")
      case .inline(let inner): object = MergePatch.apply(try decode(field.message, as: inner, named: member), to: object)
      case .map(let item):
        let (key, entry) = try pair(field.message)
        object[at: member, try text(key)] = try entry.flatMap { try value($0, as: item, named: member) } ?? .string("")
      default: object[at: member] = try value(field, as: type, named: member)
      }
    }
    for (member, items) in lists { object[at: member] = .array(items) }
    return object
  }

  private static func value(_ field: ProtobufReader.Field, as type: FieldType, named name: String) throws -> JSONValue? {
    switch type {
    case .string: return field.bytes?.isEmpty == true ? nil : .string(try text(field))
    case .optionalString: return .string(try text(field))
    case .integer: return field.unsigned == 0 ? nil : .integer(try number(field))
    case .optionalInteger: return .integer(try number(field))
    case .flag: return try number(field) == 0 ? nil : .bool(true)
    case .bool: return .bool(try number(field) != 0)
    case .bytes: return .string(Base64.encode(Array(field.bytes ?? [])))
    case .json:
      return try pair(field.message).first?.bytes.map { try JSONValue(parsing: Array($0), limits: KubernetesLimits.body) }
    case .time: return try pair(field.message).first.map { Timestamp.json(try number($0)) }
    case .microTime:
      let (seconds, nanoseconds) = try pair(field.message)
      return try seconds.map { Timestamp.json(try number($0), microseconds: (nanoseconds?.unsigned ?? 0) / 1000) }
    case .intOrString:
      let parts = try decode(field.message, as: ProtobufSchemas.intOrString, named: name)
      return parts["strVal"] ?? parts["intVal"]
    case .message(let schema): return try decode(field.message, as: schema, named: name)
    case .inline, .repeated, .map, .ignored: return nil
    }
  }

  /// Reads fields 1 and 2 of a message: the envelope, a type, a map entry or a time.
  private static func pair(_ message: ProtobufReader) throws -> (first: ProtobufReader.Field?, second: ProtobufReader.Field?) {
    var reader = message
    var pair: (first: ProtobufReader.Field?, second: ProtobufReader.Field?)
    while let field = try reader.next() {
      if field.number == 1 { pair.first = field }
      if field.number == 2 { pair.second = field }
    }
    return pair
  }

  private static func text(_ field: ProtobufReader.Field?) throws -> String {
    guard let field else { return "" }
    guard let bytes = field.bytes, let text = String(validating: bytes, as: UTF8.self) else { throw ProtobufError.malformed }
    return text
  }

  private static func number(_ field: ProtobufReader.Field) throws -> Int64 {
    guard let bits = field.unsigned else { throw ProtobufError.malformed }
    return Int64(bitPattern: bits)
  }
}
