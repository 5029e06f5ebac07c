import HTTPCodec
import Primitives

/// The precomputed header names and values that the data plane writes.
enum Names {
  static let connection = name(.connection)
  static let requestID = name(.requestID)
  static let forwardedFor = name(.forwardedFor)
  static let forwardedHost = name(.forwardedHost)
  static let forwardedPort = HeaderName("x-forwarded-port")
  static let externalAddress = HeaderName("x-envoy-external-address")
  static let forwardedClientCert = name(.forwardedClientCert)
  static let attemptCount = name(.attemptCount)
  static let serviceTime = name(.upstreamServiceTime)
  static let originalPath = name(.originalPath)
  static let decoratorOperation = name(.decoratorOperation)
  static let traceparent = name(.traceparent)
  static let notProcessed = name(.notProcessed)
  static let meshSource = name(.meshSource)
  static let meshService = name(.meshService)
  static let headerCase = name(.headerCase)
  static let reasonPhrase = name(.reasonPhrase)
  static let server = name(.server)
  static let setCookie = name(.setCookie)
  static let location = name(.location)
  static let contentType = name(.contentType)
  static let contentLength = name(.contentLength)
  static let overloaded = name(.overloaded)
  static let grpcStatus = name(.grpcStatus)
  static let te = name(.te)
  static let grpcMessage = name(.grpcMessage)
  static let expectedTimeout = name(.expectedTimeout)
  static let via = name(.via)
  static let acceptEncoding = HeaderName("accept-encoding")
  static let date = name(.date)

  static let forwardedHTTP = line(.forwardedProto, "http")
  static let forwardedHTTPS = line(.forwardedProto, "https")
  static let serverEnvoy = line(.server, "envoy")
  static let serverIstioEnvoy = line(.server, "istio-envoy")

  static let yes = Array("true".utf8)
  static let upgradeValue = Array("upgrade".utf8)
  static let envoyPrefix = Array("x-envoy-".utf8)
  static let plainText = Array("text/plain".utf8)
  static let grpc = Array("application/grpc".utf8)
  static let trailers = Array("trailers".utf8)

  /// Headers stripped from client requests, because they are mesh-internal or only the proxy may write them.
  static let neverFromClients = KnownHeaders([
    .originalPath, .decoratorOperation, .peerMetadata, .peerMetadataID, .notProcessed, .meshSource, .meshService, .headerCase,
  ])
  /// The part of `neverFromClients` that is stripped even if another node sent it. A node may send the original path and the span's name.
  static let neverFromNodes = KnownHeaders([
    .peerMetadata, .peerMetadataID, .notProcessed, .meshSource, .meshService, .headerCase,
  ])
  /// The headers by which callers inside the mesh override the route for one request.
  static let overrides = KnownHeaders([
    .upstreamTimeout, .upstreamPerTryTimeout, .retryOn, .retryGRPCOn, .maxRetries, .retriableStatusCodes, .retriableHeaderNames,
  ])
  static let neverToClients = KnownHeaders([
    .decoratorOperation, .peerMetadata, .peerMetadataID, .notProcessed, .meshSource, .meshService, .headerCase, .reasonPhrase,
  ])
  /// The headers that requests carry only between nodes.
  static let betweenNodes = KnownHeaders([.meshSource, .meshService, .headerCase])

  private static func line(_ known: KnownHeader, _ value: String) -> HeaderLine {
    guard let line = HeaderLine(name(known), Array(value.utf8)) else { preconditionFailure("'\(value)' is no value") }
    return line
  }

  private static func name(_ known: KnownHeader) -> HeaderName {
    guard let name = HeaderName(known) else { preconditionFailure("\(known) has no name") }
    return name
  }
}

extension Bytes {
  /// ASCII case-insensitive prefix test with lower-case bytes.
  static func hasPrefix(lowercase bytes: Span<UInt8>, _ prefix: [UInt8]) -> Bool {
    guard bytes.count >= prefix.count else { return false }
    for i in prefix.indices where ASCII.lowercased(bytes[i]) != prefix[i] { return false }
    return true
  }
}
