/// One content coding that a listener offers for responses (Envoy, `compressor`).
public struct Compressor: Sendable, Hashable {
  public enum Library: Sendable, Hashable {
    case gzip(level: Int32 = 4, windowBits: Int32 = 15, memoryLevel: Int32 = 8, strategy: Int32 = 0)
    case brotli(quality: Int32 = 4, windowBits: Int32 = 18, mode: Int32 = 0)
    case zstd(level: Int32 = 3, hasChecksum: Bool = false)

    /// As in `accept-encoding` and `content-encoding`.
    public var coding: String {
      switch self {
      case .gzip: "gzip"
      case .brotli: "br"
      case .zstd: "zstd"
      }
    }
  }

  public var library: Library
  /// Lower case, without parameters.
  public var contentTypes = Self.defaultContentTypes
  /// A body that is known to be shorter stays as it is.
  public var minimumBytes: UInt64 = 30
  public var sparesResponsesWithETag = false
  public var sparedStatuses: [Int] = []
  /// The upstream does not learn which codings the client accepts.
  public var removesAcceptEncoding = false
  /// Among codings that the client weighs alike, the highest wins.
  public var precedence: Int
  /// A response that does not say what it is stays as it is.
  public var needsContentType = false

  public init(_ library: Library, isPreferred: Bool = false) {
    self.library = library
    precedence = isPreferred ? 1 : 0
  }

  /// Envoy's list.
  public static let defaultContentTypes: Set<String> = [
    "text/html", "text/plain", "text/css", "text/xml", "text/javascript", "text/x-javascript", "text/ecmascript", "text/js",
    "text/jscript", "text/x-js", "application/javascript", "application/x-javascript", "application/ecmascript",
    "application/json", "application/x-json", "application/xml", "application/xhtml+xml", "image/svg+xml",
  ]
}
