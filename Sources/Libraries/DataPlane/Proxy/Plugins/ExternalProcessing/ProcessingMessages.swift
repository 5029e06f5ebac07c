import Primitives
import Protobuf
import SnapshotModel
import Traffic

// The messages of `envoy.service.ext_proc.v3`.

/// The part of a stream that a message is about, by its field number in `ProcessingResponse`.
enum ProcessingStep: Int, CaseIterable {
  case requestHeaders = 1
  case responseHeaders, requestBody, responseBody, requestTrailers, responseTrailers

  var direction: FilterDirection { rawValue.isMultiple(of: 2) ? .response : .request }
  var isHeaders: Bool { self == .requestHeaders || self == .responseHeaders }
  var isTrailers: Bool { self == .requestTrailers || self == .responseTrailers }
  private var requestField: Int { rawValue + 1 }

  /// A `ProcessingRequest` with headers or trailers.
  func request(_ map: HeaderMap?, ends: Bool = false) -> [UInt8] {
    var writer = ProtobufWriter()
    writer.write(requestField) { part in
      part.write(Field.Headers.map) { entries in
        for pair in map?.pairs ?? [] {
          entries.write(Field.only) { entry in
            entry.write(Field.Header.key, pair.name)
            entry.write(Field.Header.rawValue, pair.value)
          }
        }
      }
      part.write(Field.Headers.endOfStream, ends ? 1 : 0)
    }
    return writer.bytes
  }

  func request(body: [UInt8], ends: Bool) -> [UInt8] {
    var writer = ProtobufWriter()
    writer.write(requestField) { part in
      part.write(Field.Body.bytes, body)
      part.write(Field.Body.endOfStream, ends ? 1 : 0)
    }
    return writer.bytes
  }
}

/// One decoded answer of the processor.
struct ProcessingResponse {
  private(set) var step: ProcessingStep?
  private(set) var headers = HeaderMutation()
  /// nil: unchanged.
  private(set) var body: [UInt8]?
  /// The next part of a full-duplex body.
  private(set) var streamed: MessageParts?
  /// `CONTINUE_AND_REPLACE`: the service wants no more of this message.
  private(set) var isFinal = false
  private(set) var immediate: Admission.Refusal?
  private(set) var timeout: Duration?
  private var modes: MessageFields?

  init(_ bytes: [UInt8]) throws {
    let fields = try MessageFields(bytes[...])
    modes = try fields.message(Field.Response.modeOverride)
    immediate = try fields.message(Field.Response.immediate).map(Self.refusal)
    timeout = try fields.message(Field.Response.timeout).map {
      .seconds(Int32(clamping: $0.unsigned(Field.Time.seconds))) + .nanoseconds(Int32(clamping: $0.unsigned(Field.Time.nanos)))
    }
    step = ProcessingStep.allCases.first { !fields.repeated($0.rawValue).isEmpty }
    guard let step, let inner = try fields.message(step.rawValue)?.message(Field.only) else { return }
    headers = try HeaderMutation(step.isTrailers ? inner : inner.message(Field.Common.headers))
    if step.isTrailers { return }
    isFinal = inner.unsigned(Field.Common.status) != 0
    let mutation = try inner.message(Field.Common.body)
    body = mutation.flatMap { $0.unsigned(Field.BodyMutation.clear) != 0 ? [] : $0.bytes(Field.BodyMutation.body) }
    streamed = try mutation?.message(Field.BodyMutation.streamed).map {
      MessageParts(body: $0.bytes(Field.Body.bytes) ?? [], hasEnd: $0.unsigned(Field.Body.endOfStream) != 0)
    }
  }

  private static func refusal(_ fields: MessageFields) throws -> Admission.Refusal {
    try Admission.Refusal(
      status: fields.message(Field.Immediate.status)?.unsigned(Field.only) ?? 200,
      details: fields.bytes(Field.Immediate.details).map { String(decoding: $0, as: UTF8.self) } ?? "ext_proc_response",
      headers: HeaderMutation(fields.message(Field.Immediate.headers)).changes.map(\.header),
      body: fields.bytes(Field.Immediate.body) ?? [],
      grpcStatus: fields.message(Field.Immediate.grpcStatus).map { UInt8(clamping: $0.unsigned(Field.only)) })
  }

  /// Applies `mode_override`, whose fields are numbered like the steps.
  func overrideModes(of processor: inout ExternalProcessor) {
    // As in Envoy, full-duplex mode cannot be overridden once the stream has started.
    guard let modes, processor.request.body != .fullDuplex, processor.response.body != .fullDuplex else { return }
    let unchanged: UInt64 = 0
    let send: UInt64 = 1
    let bodyModes = ExternalProcessor.BodyMode.allCases
    for step in ProcessingStep.allCases {
      let value = modes.unsigned(step.rawValue)
      if step.isHeaders {
        if value != unchanged { processor[step.direction].sendsHeaders = value == send }
      } else if step.isTrailers {
        if value != unchanged { processor[step.direction].sendsTrailers = value == send }
      } else if value < bodyModes.count, bodyModes[Int(value)] != .fullDuplex {
        processor[step.direction].body = bodyModes[Int(value)]
      }
    }
  }
}

struct HeaderMutation {
  /// `HeaderAppendAction`.
  fileprivate enum Action: UInt64 { case append, addIfAbsent, overwrite, overwriteIfPresent }

  fileprivate var changes: [(header: HeaderPair, action: Action)] = []
  private var removed: [[UInt8]] = []

  init() {}

  fileprivate init(_ fields: MessageFields?) throws {
    guard let fields else { return }
    removed = fields.repeated(Field.Mutation.remove).map { $0.map(ASCII.lowercased) }
    for option in try fields.repeated(Field.Mutation.set).map(MessageFields.init) {
      guard let header = try option.message(Field.Option.header), let name = header.bytes(Field.Header.key) else { continue }
      let value = header.bytes(Field.Header.rawValue) ?? header.bytes(Field.Header.value) ?? []
      var action = Action(rawValue: option.unsigned(Field.Option.action)) ?? .overwrite
      // Envoy appends only where the older field `append` says so.
      if action == .append, try option.message(Field.Option.append)?.unsigned(Field.only) != 1 { action = .overwrite }
      changes.append(((name.map(ASCII.lowercased), value), action))
    }
  }

  /// Changes that the processor's rules forbid are left out. False when a field is invalid.
  func apply(to map: HeaderMap, by rules: ExternalProcessor) -> Bool {
    for name in removed where rules.mayChange(name) { map.remove(name) }
    return changes.allSatisfy { header, action in
      let isPresent = !map.values(header.name).isEmpty
      let isSkipped = (action == .addIfAbsent && isPresent) || (action == .overwriteIfPresent && !isPresent)
      if isSkipped || !rules.mayChange(header.name) { return true }
      return map.set(header.name, header.value, appending: action == .append)
    }
  }
}

extension ExternalProcessor {
  subscript(direction: FilterDirection) -> Mode {
    get { direction == .request ? request : response }
    set { if direction == .request { request = newValue } else { response = newValue } }
  }

  fileprivate func mayChange(_ name: [UInt8]) -> Bool {
    if name.starts(with: "x-envoy".utf8) { return allowsEnvoyHeaders }
    return allowsRoutingChanges || !["host", ":authority", ":scheme", ":method"].contains { $0.utf8.elementsEqual(name) }
  }
}

private enum Field {
  /// The field number in messages that have a single field.
  static let only = 1

  enum Headers {
    static let map = 1
    static let endOfStream = 3
  }
  enum Header {
    static let key = 1
    static let value = 2
    static let rawValue = 3
  }
  enum Body {
    static let bytes = 1
    static let endOfStream = 2
  }
  enum Response {
    static let immediate = 7
    static let modeOverride = 9
    static let timeout = 10
  }
  enum Common {
    static let status = 1
    static let headers = 2
    static let body = 3
  }
  enum BodyMutation {
    static let body = 1
    static let clear = 2
    static let streamed = 3
  }
  enum Mutation {
    static let set = 1
    static let remove = 2
  }
  enum Option {
    static let header = 1
    static let append = 2
    static let action = 3
  }
  enum Immediate {
    static let status = 1
    static let headers = 2
    static let body = 3
    static let grpcStatus = 4
    static let details = 5
  }
  enum Time {
    static let seconds = 1
    static let nanos = 2
  }
}
