import SnapshotModel
import Traffic

// Headers, bodies and local replies.
extension HostCall {
  mutating func map(toChange: Bool = false) throws -> HeaderMap {
    let map: HeaderMap? =
      switch try choice(WasmMapType.self) {
      case .requestHeaders: stream?.chain?.request.headers
      case .responseHeaders: stream?.chain?.response.headers
      case .requestTrailers: trailers(.request, creating: toChange)
      case .responseTrailers: trailers(.response, creating: toChange)
      case .callHeaders, .grpcInitialMetadata: machine.callResponse?.headers
      case .callTrailers, .grpcTrailingMetadata: machine.callResponse?.trailers
      }
    try require(map != nil || !toChange)
    // SDKs panic at errors, so a map that is not there reads as empty.
    return map ?? HeaderMap()
  }

  /// A plug-in that holds the end of a message may add trailers to it.
  private func trailers(_ direction: FilterDirection, creating: Bool) -> HeaderMap? {
    guard let stream, let chain = stream.chain, !chain.isNetwork else { return nil }
    if creating, chain[direction].trailers == nil, stream[direction].held.hasEnd { chain[direction].trailers = HeaderMap() }
    return chain[direction].trailers
  }

  mutating func getHeader() throws {
    let value = try map().envoyValues(bytes()).first
    try put(bytes: machine.isFirstABI ? value ?? [] : found(value))
  }

  private mutating func buffer() throws -> [UInt8] {
    let type = try choice(WasmBufferType.self)
    if let direction = type.direction { return try found(stream)[direction].held.body }
    if type == .vmConfiguration { return machine.plugin.vmConfiguration }
    if type == .callData { return machine.callData }
    return type == .pluginConfiguration ? machine.plugin.configuration : try found(machine.callResponse).body
  }

  mutating func getBuffer() throws {
    let buffer = try buffer()
    let start = number()
    let count = number()
    try put(bytes: Array(buffer.dropFirst(Int(start)).prefix(Int(count))))
  }

  mutating func getBufferStatus() throws {
    let count = try buffer().count
    let flags = UInt32(0)
    try put(UInt32(count))
    try put(flags)
  }

  mutating func setBuffer() throws {
    let type = try choice(WasmBufferType.self)
    let start = Int(number())
    let count = Int(number())
    let replacement = try bytes(upTo: .max)
    let stream = try found(stream)
    let direction = try found(type.direction)
    // Bytes must not come before a message's head, or after its end.
    guard stream[direction].hasBegun || stream.chain?.isNetwork == true, !stream[direction].isFinished else {
      throw WasmStatus.notFound
    }
    let length = stream[direction].held.body.count
    let range = min(start, length)..<min(start + count, length)
    try require(found(stream.chain).mayWrite(length - range.count + replacement.count, direction))
    stream[direction].held.body.replaceSubrange(range, with: replacement)
  }

  mutating func sendLocalResponse() throws {
    let status = number()
    let details = try text()
    let body = try bytes()
    let headers = try pairs()
    let grpcStatus = number()
    let refusal = Admission.Refusal(
      status: UInt64(status), details: details.isEmpty ? "wasm_response" : details, headers: headers, body: body,
      grpcStatus: UInt8(exactly: grpcStatus))
    stream?.chain?.interrupt(.reply(refusal))
  }
}
