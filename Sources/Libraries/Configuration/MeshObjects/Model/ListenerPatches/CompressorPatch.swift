import SnapshotModel

/// Reads Envoy's `compressor` filter, and the older `gzip` filter.
private enum CompressorPatch {
  static func read(_ fields: inout Fields) -> (any PatchSettings)? {
    guard let library = fields.message("compressor_library", library) else {
      if !fields.has(fields.spelling("compressor_library")) { fields.error("compressor_library", "required") }
      return nil
    }
    var compressor = Compressor(library)
    compressor.precedence = fields.envoyBool("choose_first") == true ? 1 : 0
    var isEnabled = readOlder(&fields, into: &compressor)
    _ = fields.message("response_direction_config") { response -> Bool? in
      // If this message is present, it replaces the legacy fields, so start again from the defaults.
      compressor = Compressor(library, isPreferred: compressor.precedence > 0)
      readHeaderRules(&response, into: &compressor)
      compressor.sparedStatuses = response.tree("uncompressible_response_codes").items.compactMap(\.number)
      isEnabled =
        response.message("common_config") { readCommon(&$0, length: "min_content_length", flag: "enabled", into: &compressor) }
        ?? true
      return nil
    }
    let requests = fields.tree("request_direction_config")
    if requests.exists, requests[snake: "common_config"]["enabled"][snake: "default_value"].text != "false" {
      fields.report.notEnforced(fields.path / fields.spelling("request_direction_config"), "only responses are compressed")
    }
    return BuiltinFilterPatch.compressor(compressor, isEnabled: isEnabled)
  }

  static func readGzipFilter(_ fields: inout Fields) -> (any PatchSettings)? {
    var compressor = Compressor(gzip(&fields))
    _ = readOlder(&fields, into: &compressor)
    let isEnabled = fields.message("compressor") { readOlder(&$0, into: &compressor) }
    return BuiltinFilterPatch.compressor(compressor, isEnabled: isEnabled ?? true)
  }

  static func readForRoute(_ fields: inout Fields) -> (any PatchSettings)? {
    if fields.envoyBool("disabled") == true { return DisabledFilter() }
    return fields.message("overrides") { overrides -> BuiltinFilterPatch? in
      let removes = overrides.message("response_direction_config") { $0.envoyBool("remove_accept_encoding_header") }
      return .compressorOnRoute(removesAcceptEncoding: removes)
    }
  }

  /// Reads the legacy fields that predate per-direction settings. Returns false if the filter is disabled.
  private static func readOlder(_ fields: inout Fields, into compressor: inout Compressor) -> Bool {
    readHeaderRules(&fields, into: &compressor)
    return readCommon(&fields, length: "content_length", flag: "runtime_enabled", into: &compressor)
  }

  private static func readHeaderRules(_ fields: inout Fields, into compressor: inout Compressor) {
    if fields.envoyBool("disable_on_etag_header") == true { compressor.sparesResponsesWithETag = true }
    if fields.envoyBool("remove_accept_encoding_header") == true { compressor.removesAcceptEncoding = true }
    // The proxy always weakens strong ETags when it compresses.
    _ = fields.envoyBool("weaken_etag_on_compress")
  }

  private static func readCommon(_ fields: inout Fields, length: String, flag: String, into compressor: inout Compressor)
    -> Bool
  {
    if let bytes = fields.envoyInt(length), bytes > 0 { compressor.minimumBytes = UInt64(bytes) }
    let types = fields.strings(fields.spelling("content_type"))
    if !types.isEmpty { compressor.contentTypes = Set(types.map { $0.lowercased() }) }
    let isEnabled = fields.message(flag) { flag -> Bool? in
      flag.ignore("runtime_key", "runtimeKey")
      return flag.envoyBool("default_value")
    }
    return isEnabled ?? true
  }

  private static func library(_ fields: inout Fields) -> Compressor.Library? {
    fields.ignore("name")
    let type = EnvoyFilterName.type(of: fields.tree("typed_config")) ?? ""
    return switch type.split(separator: ".").last {
    case "Gzip": fields.typedConfig("typed_config") { gzip(&$0) }
    case "Brotli": fields.typedConfig("typed_config") { brotli(&$0) }
    case "Zstd": fields.typedConfig("typed_config") { zstd(&$0) }
    default: unknownLibrary(&fields)
    }
  }

  private static func unknownLibrary(_ fields: inout Fields) -> Compressor.Library? {
    fields.report.notEnforced(fields.path, "the libraries are Gzip, Brotli and Zstd")
    return nil
  }

  private static func gzip(_ fields: inout Fields) -> Compressor.Library {
    fields.ignore("chunk_size", "chunkSize")
    let named: [String: Int32] = [
      "DEFAULT_COMPRESSION": 4, "DEFAULT": 4, "BEST_SPEED": 1, "SPEED": 1, "BEST_COMPRESSION": 9, "BEST": 9,
    ]
    let written = fields.envoyString("compression_level") ?? "DEFAULT"
    let level =
      named[written] ?? Int32(written.trimmingPrefix("COMPRESSION_LEVEL_")).flatMap { (0...9).contains($0) ? $0 : nil }
    if level == nil {
      fields.error(
        fields.spelling("compression_level"), "'\(written.prefix(60))' is no level",
        hint: "write DEFAULT_COMPRESSION, BEST_SPEED, BEST_COMPRESSION, or COMPRESSION_LEVEL_1 to COMPRESSION_LEVEL_9")
    }
    // Ordered by zlib's strategy numbers, followed by the older filter's names for the first and third.
    let strategies = ["DEFAULT_STRATEGY", "FILTERED", "HUFFMAN_ONLY", "RLE", "FIXED", "DEFAULT", "HUFFMAN"]
    let zlibNumbers: [Int] = [0, 1, 2, 3, 4, 0, 2]
    let strategy = fields.envoyChoice("compression_strategy", strategies).flatMap(strategies.firstIndex).map { zlibNumbers[$0] }
    return .gzip(
      level: level == 0 ? 4 : level ?? 4, windowBits: Int32(fields.envoyInt("window_bits", in: 9...15) ?? 15),
      memoryLevel: Int32(fields.envoyInt("memory_level", in: 1...9) ?? 8), strategy: Int32(strategy ?? 0))
  }

  private static func brotli(_ fields: inout Fields) -> Compressor.Library {
    fields.ignore("chunk_size", "chunkSize", "input_block_bits", "inputBlockBits")
    _ = fields.envoyBool("disable_literal_context_modeling")
    let mode: Int32 =
      switch fields.envoyChoice("encoder_mode", ["DEFAULT", "GENERIC", "TEXT", "FONT"]) {
      case "TEXT": 1
      case "FONT": 2
      default: 0
      }
    return .brotli(
      quality: Int32(fields.envoyInt("quality", from: 0, loweredTo: ListenerLimits.brotliQuality) ?? 4),
      windowBits: Int32(fields.envoyInt("window_bits", from: 10, loweredTo: ListenerLimits.brotliWindowBits) ?? 18), mode: mode)
  }

  private static func zstd(_ fields: inout Fields) -> Compressor.Library {
    fields.ignore("chunk_size", "chunkSize")
    if let strategy = fields.tree("strategy").text, strategy != "DEFAULT" {
      fields.report.warning(fields.path / "strategy", "the level chooses the strategy")
    }
    return .zstd(
      level: Int32(fields.envoyInt("compression_level", from: 0, loweredTo: ListenerLimits.zstdLevel) ?? 3),
      hasChecksum: fields.envoyBool("enable_checksum") ?? false)
  }
}

extension PatchTranslation {
  static let compressor = PatchTranslation(
    .httpFilter("compressor", read: CompressorPatch.read, readForRoute: CompressorPatch.readForRoute),
    rows: Row(
      purpose: "[compression](listeners.md#compression)", patch: "`HTTP_FILTER` `compressor`, or the older `gzip`",
      translated: "gzip, brotli and zstd with their levels; `response_direction_config`, `choose_first`; `CompressorPerRoute`"))

  static let gzip = PatchTranslation(.httpFilter("gzip", read: CompressorPatch.readGzipFilter))

  static let buffer = PatchTranslation(
    .httpFilter("buffer", read: bodyLimit) { fields in
      fields.envoyBool("disabled") == true ? DisabledFilter() : fields.message("buffer", bodyLimit)
    },
    rows: Row(
      purpose: "[a limit on request bodies](listeners.md#requests)", patch: "`HTTP_FILTER` `buffer`",
      translated: "`max_request_bytes`; `BufferPerRoute`"))

  @Sendable private static func bodyLimit(_ fields: inout Fields) -> (any PatchSettings)? {
    if !fields.has(fields.spelling("max_request_bytes")) { fields.error("max_request_bytes", "required") }
    return fields.envoyInt("max_request_bytes", in: 1...Int(UInt32.max)).map { BuiltinFilterPatch.bodyLimit(UInt64($0)) }
  }
}
