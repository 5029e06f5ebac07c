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
  /// Bodies known to be shorter than this are not compressed.
  public var minimumBytes: UInt64 = 30
  public var sparesResponsesWithETag = false
  public var sparedStatuses: [Int] = []
  /// The upstream does not learn which codings the client accepts.
  public var removesAcceptEncoding = false
  /// Breaks ties between encodings with equal q-values in `accept-encoding`. The highest wins.
  public var precedence: Int
  /// Whether a response without a content type is left uncompressed.
  public var needsContentType = false

  public init(_ library: Library, isPreferred: Bool = false) {
    self.library = library
    precedence = isPreferred ? 1 : 0
  }

  /// Envoy's default list of compressible content types.
  public static let defaultContentTypes: Set<String> = [
    "text/html", "text/plain", "text/css", "text/xml", "text/javascript", "text/x-javascript", "text/ecmascript", "text/js",
    "text/jscript", "text/x-js", "application/javascript", "application/x-javascript", "application/ecmascript",
    "application/json", "application/x-json", "application/xml", "application/xhtml+xml", "image/svg+xml",
  ]
}
