import Primitives
import SnapshotModel
import Telemetry

/// Reads one entry of a connection manager's `access_log`.
enum AccessLogPatch {
  /// Envoy's default access log format.
  private static let defaultFormat = """
    [%START_TIME%] "%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%" %RESPONSE_CODE% %RESPONSE_FLAGS% \
    %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% "%REQ(X-FORWARDED-FOR)%" "%REQ(USER-AGENT)%" \
    "%REQ(X-REQUEST-ID)%" "%REQ(:AUTHORITY)%" "%UPSTREAM_HOST%"

    """

  static func read(_ fields: inout Fields) -> ListenerSetting? {
    let field = fields.has("config") ? "config" : "typed_config"
    let kind = (EnvoyFilterName.type(of: fields.tree(field)) ?? fields.tree("name").text ?? "").lowercased()
    fields.ignore("name")
    let condition = fields.message("filter", ResponseCondition.read)
    // A log whose `filter` is not translated would record too much, so it is not written at all.
    guard let output = ["stdout", "stderr", "file"].first(where: kind.contains), condition != nil || !fields.has("filter")
    else {
      fields.report.notEnforced(fields.path, "this log is not written; write accessLogging of a Telemetry instead")
      return nil
    }
    return fields.typedConfig(field) { config -> ListenerSetting? in
      let path = output == "file" ? config.requiredString("path") : "/dev/\(output)"
      config.checkLogFile(path, "path")
      let format = config.message("log_format", format) ?? olderFormat(&config) ?? (try? AccessLogFormat(text: defaultFormat))
      return format.map { .accessLog(RequestLog(.file(path), format: $0), condition) }
    }
  }

  private static func format(_ fields: inout Fields) -> AccessLogFormat? {
    let omitsMissing = fields.envoyBool("omit_empty_values") ?? false
    let written = SubstitutionFormat(&fields)
    var format = written.flatMap { compile($0, &fields) }
    format?.omitsMissing = omitsMissing
    return format
  }

  private static func olderFormat(_ fields: inout Fields) -> AccessLogFormat? {
    if let text = fields.envoyString("format") { return compile(.text(text, field: "format"), &fields) }
    for name in ["json_format", "typed_json_format"].map({ fields.spelling($0) }) {
      if let entries = fields.entries(of: name) { return compile(.json(entries, field: name), &fields) }
    }
    return nil
  }

  private static func compile(_ written: SubstitutionFormat, _ fields: inout Fields) -> AccessLogFormat? {
    switch written {
    case .text(let text, let field):
      fields.logFormat(field) { () throws(AccessLogFormatError) in try AccessLogFormat(text: text) }
    case .json(let entries, let field):
      fields.logFormat(field) { () throws(AccessLogFormatError) in
        try AccessLogFormat(labels: entries.map(AccessLogLabel.Entry.init))
      }
    }
  }
}

/// The format in Envoy's `SubstitutionFormatString`, with the field that has it.
enum SubstitutionFormat {
  case text(String, field: String)
  case json([YAMLEntry], field: String)

  init?(_ fields: inout Fields) {
    // The operators of Envoy's formatter extensions are always known.
    fields.ignore("formatters", "json_format_options", "jsonFormatOptions")
    let json = fields.spelling("json_format")
    if let entries = fields.entries(of: json) {
      self = .json(entries, field: json)
    } else if let text = fields.envoyString("text_format") {
      self = .text(text, field: fields.spelling("text_format"))
    } else if let bytes = fields.inlineData("text_format_source") {
      self = .text(String(decoding: bytes, as: UTF8.self), field: fields.spelling("text_format_source"))
    } else {
      return nil
    }
  }
}

extension Fields {
  /// Envoy's `DataSource`, unless it names a file or a variable.
  mutating func inlineData(_ snake: String) -> [UInt8]? {
    message(snake) { source -> [UInt8]? in
      let encoded = source.envoyString("inline_bytes")
      guard let bytes = source.envoyString("inline_string").map({ Array($0.utf8) }) ?? encoded.flatMap({ Base64.decode($0) })
      else {
        if encoded != nil { source.error(source.spelling("inline_bytes"), "is not base64") }
        return nil
      }
      if bytes.count <= ListenerLimits.replyBytes { return bytes }
      source.error("", "has \(bytes.count) bytes; at most \(ListenerLimits.replyBytes) are accepted")
      return nil
    }
  }
}
