import Primitives
import SnapshotModel
import Telemetry

/// Reads a connection manager's `local_reply_config`.
enum LocalReplyPatch {
  static func read(_ fields: inout Fields) -> [ListenerSetting]? {
    let mappers = fields.messages("mappers", mapper).map { ListenerSetting.replyMapper($0) }
    return mappers + (fields.message("body_format", format).map { [.replyFormat($0)] } ?? [])
  }

  private static func mapper(_ fields: inout Fields) -> LocalReplyMapper? {
    let condition = fields.message("filter", ResponseCondition.read)
    var mapper = LocalReplyMapper(condition ?? .any([]))
    mapper.status = fields.envoyInt("status_code", in: 200...599).map { UInt16($0) }
    mapper.body = fields.inlineData("body")
    mapper.format = fields.message("body_format_override", format)
    mapper.headers = fields.messages("headers_to_add", header)
    if condition != nil { return mapper }
    if fields.has("filter") {
      fields.report.notEnforced(fields.path, "no response is mapped, since the filter is not translated")
    } else {
      fields.error("filter", "required")
    }
    return nil
  }

  private static func header(_ fields: inout Fields) -> HeaderChange? {
    let written: String? = fields.envoyChoice("append_action", AppendAction.allCases.map(\.rawValue))
    var action: HeaderChange.Action = written.flatMap(AppendAction.init)?.action ?? .append
    if fields.envoyBool("append") == false { action = .overwrite }
    return fields.message("header") { pair -> HeaderChange? in
      let name = pair.requiredString("key")
      let value = pair.headerValue("value") ?? ""
      guard NameForm.isFieldName(name) else {
        pair.error("key", "'\(name.prefix(60))' is no header name")
        return nil
      }
      guard let format = text(value, "value", &pair)?.first else { return nil }
      let field = HeaderOperations.Field(
        name: Array(name.lowercased().utf8), value: format.fixed ?? Array(value.utf8),
        format: format.fixed == nil ? format : nil)
      var change = HeaderChange(action, field)
      change.keepsEmptyValue = field.format == nil
      return change
    }
  }

  private static func format(_ fields: inout Fields) -> ReplyFormat? {
    let type = fields.headerValue("content_type")
    let omitsMissing = fields.envoyBool("omit_empty_values") ?? false
    var format: ReplyFormat?
    switch SubstitutionFormat(&fields) {
    case .text(let written, let field):
      format = text(written, field, &fields).map { ReplyFormat(.text($0), contentType: type ?? "text/plain") }
    case .json(let entries, let field):
      let root = value(.object(entries.map(AccessLogLabel.Entry.init)), field, &fields)
      format = ReplyFormat(root, contentType: type ?? "application/json")
    case nil: break
    }
    format?.omitsMissing = omitsMissing
    return format
  }

  private static func value(_ label: AccessLogLabel, _ field: String, _ fields: inout Fields) -> ReplyFormat.Value {
    switch label {
    case .constant(let json): .constant(json)
    case .text(let written): .text(text(written, field, &fields) ?? [])
    case .list(let items): .list(items.map { value($0, field, &fields) })
    case .object(let entries):
      .object(
        entries.sorted { $0.key < $1.key }.map { ReplyFormat.Member(key: $0.key, value: value($0.value, field, &fields)) })
    }
  }

  /// Parses a format into the parts between which the reply's body is inserted, and reports its problems at `field`. Nil if it
  /// has a stray `%`.
  private static func text(_ written: String, _ field: String, _ fields: inout Fields) -> ReplyFormat.Text? {
    let parts = written.split(separator: "%LOCAL_REPLY_BODY%", omittingEmptySubsequences: false)
    let formats = parts.compactMap { CommandFormat(String($0)) }
    guard formats.count == parts.count else {
      fields.error(field, "single % not allowed", hint: "write %% for a percent sign, or %NAME% for a value")
      return nil
    }
    for problem in formats.flatMap(\.problems) { fields.error(field, problem.description, hint: problem.hint) }
    for slip in formats.flatMap(\.slips).prefix(3) { fields.report.warning(fields.path / field, slip) }
    for name in formats.flatMap(\.absent) {
      fields.report.notEnforced(fields.path / field, "'%\(name.prefix(60))%' has no value here: it is written as - or null")
    }
    return formats
  }
}
