// The numbers and encodings of the proxy-wasm ABI.

/// The result of a host function other than success, which is 0.
enum WasmStatus: UInt32, Error {
  case notFound = 1
  case badArgument = 2
  case serializationFailure = 3
  case parseFailure = 4
  case invalidMemoryAccess = 6
  case empty = 7
  case casMismatch = 8
  case internalFailure = 10
}

enum WasmMapType: UInt32 {
  case requestHeaders, requestTrailers, responseHeaders, responseTrailers
  case grpcInitialMetadata, grpcTrailingMetadata, callHeaders, callTrailers
}

enum WasmBufferType: UInt32 {
  case requestBody, responseBody, downstreamData, upstreamData, callBody, grpcMessage, vmConfiguration, pluginConfiguration
  case callData

  var direction: FilterDirection? {
    switch self {
    case .requestBody, .downstreamData: .request
    case .responseBody, .upstreamData: .response
    default: nil
    }
  }
}

enum WasmStreamType: UInt32 {
  case request, response, downstream, upstream

  var direction: FilterDirection { self == .request || self == .downstream ? .request : .response }
}

/// The end that has closed a connection.
enum WasmPeerType: UInt32 {
  case local = 1
  case remote = 2
}

/// The functions that a module may export.
enum WasmCallback: Int, CaseIterable {
  case contextCreate, vmStart, configure, tick, queueReady, log, done, delete
  case requestHeaders, requestBody, requestTrailers, responseHeaders, responseBody, responseTrailers
  case newConnection, downstreamData, upstreamData, downstreamConnectionClose, upstreamConnectionClose
  case httpCallResponse, grpcReceiveInitialMetadata, grpcReceive, grpcReceiveTrailingMetadata, grpcClose
  case resolveDns

  /// `proxy_on_request_headers`
  var exportName: String {
    let words = "\(self)".map { $0.isUppercase ? "_\($0.lowercased())" : "\($0)" }.joined()
    return (self == .resolveDns ? "envoy_on_" : "proxy_on_") + words
  }
}

/// A header map in a module's memory: the count, the lengths of each name and value, then each text with a zero byte.
enum WasmPairs {
  private static let wordBytes = 4

  static func encode(_ pairs: [HeaderPair]) -> [UInt8] {
    let texts = pairs.flatMap { [$0.name, $0.value] }
    var bytes = UInt32(pairs.count).wasmBytes
    for text in texts { bytes += UInt32(text.count).wasmBytes }
    for text in texts {
      bytes += text
      bytes.append(0)
    }
    return bytes
  }

  static func decode(_ bytes: [UInt8]) throws -> [HeaderPair] {
    // SDKs write an empty map as nothing, or as one zero byte.
    if bytes.count <= 1 { return [] }
    func word(_ index: Int) throws -> Int {
      guard (index + 1) * wordBytes <= bytes.count else { throw WasmStatus.badArgument }
      return Int(bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: index * wordBytes, as: UInt32.self) }.littleEndian)
    }
    let count = try word(0)
    guard count <= FilterLimits.headerFields, bytes.count <= FilterLimits.headerBytes else { throw WasmStatus.badArgument }
    var position = (1 + 2 * count) * wordBytes
    func text(_ index: Int) throws -> [UInt8] {
      let end = position + (try word(1 + index))
      guard end < bytes.count else { throw WasmStatus.badArgument }
      defer { position = end + 1 }
      return Array(bytes[position..<end])
    }
    return try (0..<count).map { (try text(2 * $0), try text(2 * $0 + 1)) }
  }
}

extension FixedWidthInteger {
  var wasmBytes: [UInt8] { withUnsafeBytes(of: littleEndian) { Array($0) } }
}
