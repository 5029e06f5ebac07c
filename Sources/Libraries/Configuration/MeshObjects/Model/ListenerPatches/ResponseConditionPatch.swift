import Primitives
import SnapshotModel

extension ResponseCondition {
  /// Reads Envoy's `AccessLogFilter`; nil for one that is not translated, which is reported.
  static func read(_ fields: inout Fields) -> ResponseCondition? {
    let found = [
      fields.message("status_code_filter") { comparison(&$0) { .status($0) } },
      fields.message("duration_filter") { comparison(&$0) { .milliseconds($0) } },
      fields.message("response_flag_filter", flags), fields.message("header_filter", header),
      fields.message("and_filter") { list(&$0).map { .all($0) } }, fields.message("or_filter") { list(&$0).map { .any($0) } },
      // This always matches, because only Envoy's health check filter marks requests as health checks.
      fields.message("not_health_check_filter") { _ in ResponseCondition.all([]) },
      fields.message("extension_filter", expression),
    ]
    return found.compactMap { $0 }.first
  }

  private static func list(_ fields: inout Fields) -> [ResponseCondition]? {
    let conditions = fields.messages("filters", read)
    return conditions.count == fields.tree("filters").items.count ? conditions : nil
  }

  private static func comparison(_ fields: inout Fields, _ make: (ClosedRange<Int>) -> ResponseCondition) -> ResponseCondition?
  {
    fields.message("comparison") { comparison -> ResponseCondition? in
      let value =
        comparison.message("value") { value -> Int? in
          value.ignore("runtime_key", "runtimeKey")
          return value.envoyInt("default_value")
        } ?? 0
      return switch comparison.envoyChoice("op", ["EQ", "GE", "LE", "NE"]) {
      case "GE": make(value...Int.max)
      case "LE": make(0...value)
      case "NE": .not(make(value...value))
      default: make(value...value)
      }
    }
  }

  private static func flags(_ fields: inout Fields) -> ResponseCondition? {
    let known = ResponseFlags.shortNames.map(\.description)
    let names = fields.strings("flags")
    var bits: UInt32 = names.isEmpty ? .max : 0
    for name in names {
      if let bit = known.firstIndex(of: name) {
        bits |= 1 << UInt32(bit)
      } else {
        fields.report.warning(fields.path / "flags", "no response has the flag \(name.prefix(20))")
      }
    }
    return .flags(bits)
  }

  private static func header(_ fields: inout Fields) -> ResponseCondition? {
    (fields.required("header") as EnvoyHeaderMatcher?)?.condition.map { .header($0) }
  }

  private static func expression(_ fields: inout Fields) -> ResponseCondition? {
    fields.ignore("name")
    return fields.typedConfig("typed_config") { $0.expression("expression") }.map { .expression($0) }
  }
}
