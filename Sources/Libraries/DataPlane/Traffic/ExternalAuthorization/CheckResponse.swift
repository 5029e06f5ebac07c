import Primitives
import Protobuf

/// What an authorizer has said (`envoy.service.auth.v3.CheckResponse`), as far as Envoy acts on it.
public enum CheckResponse: Sendable, Equatable {
  case allowed(Changes)
  case denied(Answer)
  /// The authorizer could not decide, so `failOpen` determines the outcome.
  case failed(Answer)

  public struct Field: Sendable, Hashable {
    /// In lower case.
    public var name: [UInt8]
    public var value: [UInt8]
    public var action: Action
    public init(name: [UInt8], value: [UInt8], action: Action = .overwrite) {
      self.name = name
      self.value = value
      self.action = action
    }
  }

  /// How a header combines with others of the same name, numbered as in `HeaderValueOption.HeaderAppendAction`.
  public enum Action: UInt64, Sendable {
    case append, addIfAbsent, overwrite, overwriteIfPresent
  }

  /// The changes to an allowed request.
  public struct Changes: Sendable, Hashable {
    public var requestFields: [Field] = []
    public var removedFields: [[UInt8]] = []
    public var responseFields: [Field] = []
    public var queries: [Field] = []
    public var removedQueries: [[UInt8]] = []
    public init() {}
  }

  /// The response to a denied request.
  public struct Answer: Sendable, Hashable {
    /// nil: 403, or what the provider's `statusOnError` says.
    public var status: UInt16?
    public var fields: [Field] = []
    public var body: [UInt8] = []
    public init() {}
  }

  /// Reads the fields 1 `status`, 2 `denied_response`, 3 `ok_response` and 5 `error_response`. The status's gRPC code 0 allows.
  public init(parsing bytes: ArraySlice<UInt8>) throws(ProtobufError) {
    var code: UInt64 = 0
    var denied: Answer?
    var failed: Answer?
    var changes = Changes()
    var message = ProtobufReader(bytes)
    while let field = try message.next() {
      switch field.number {
      case 1:
        var status = field.message
        while let field = try status.next() { if field.number == 1 { code = field.unsigned ?? 0 } }
      case 2: denied = try Answer(field.message)
      case 3: changes = try Changes(field.message)
      case 5: failed = try Answer(field.message)
      default: break
      }
    }
    if code == 0 {
      self = .allowed(changes)
    } else if let failed {
      self = .failed(failed)
    } else {
      self = .denied(denied ?? Answer())
    }
  }
}

extension CheckResponse.Answer {
  fileprivate init(_ reader: ProtobufReader) throws(ProtobufError) {
    var message = reader
    while let field = try message.next() {
      switch field.number {
      case 1:
        var status = field.message
        while let field = try status.next() {
          guard field.number == 1, let code = field.unsigned, (200...599).contains(code) else { continue }
          self.status = UInt16(code)
        }
      case 2: fields.append(try CheckResponse.Field(option: field.message))
      case 3: body = Array(field.bytes ?? [])
      default: break
      }
    }
  }
}

extension CheckResponse.Changes {
  fileprivate init(_ reader: ProtobufReader) throws(ProtobufError) {
    var message = reader
    while let field = try message.next() {
      switch field.number {
      case 2: requestFields.append(try CheckResponse.Field(option: field.message))
      case 5:
        // An authorizer may not remove the request's host or path.
        let name = (field.bytes ?? []).map(ASCII.lowercased)
        if name != Array("host".utf8), name.first != ASCII.colon { removedFields.append(name) }
      case 6: responseFields.append(try CheckResponse.Field(option: field.message, default: .append))
      case 7: queries.append(try CheckResponse.Field(pair: field.message, lowercasesName: false))
      case 8: removedQueries.append(Array(field.bytes ?? []))
      default: break
      }
    }
  }
}

extension CheckResponse.Field {
  /// A HeaderValueOption. Its older `append` takes precedence over `append_action`.
  ///
  /// - Parameter usual: the action if neither is set. An authorizer's header must replace the one that a client has sent.
  fileprivate init(option: ProtobufReader, default usual: CheckResponse.Action = .overwrite) throws(ProtobufError) {
    self.init(name: [], value: [], action: usual)
    var appends: Bool?
    var message = option
    while let field = try message.next() {
      switch field.number {
      case 1: (name, value) = try Self.pair(field.message, lowercasesName: true)
      case 2:
        // A BoolValue.
        var wrapper = field.message
        appends = false
        while let field = try wrapper.next() { if field.number == 1 { appends = field.unsigned == 1 } }
      case 3: if let number = field.unsigned, number > 0 { action = CheckResponse.Action(rawValue: number) ?? usual }
      default: break
      }
    }
    if let appends { action = appends ? .append : .overwrite }
  }

  fileprivate init(pair: ProtobufReader, lowercasesName: Bool) throws(ProtobufError) {
    let (name, value) = try Self.pair(pair, lowercasesName: lowercasesName)
    self.init(name: name, value: value)
  }

  /// The name and value of a `HeaderValue` or `QueryParameter`. A header's value is either text (field 2) or
  /// raw bytes (field 3).
  static func pair(_ reader: ProtobufReader, lowercasesName: Bool) throws(ProtobufError) -> ([UInt8], [UInt8]) {
    var name: [UInt8] = []
    var value: [UInt8] = []
    var message = reader
    while let field = try message.next() {
      switch field.number {
      case 1: name = lowercasesName ? (field.bytes ?? []).map(ASCII.lowercased) : Array(field.bytes ?? [])
      case 2, 3: if let bytes = field.bytes, !bytes.isEmpty { value = Array(bytes) }
      default: break
      }
    }
    return (name, value)
  }
}
