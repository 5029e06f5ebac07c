import Primitives
import SnapshotModel

extension RetryOnNames {
  static func check(_ retries: VirtualService.Retries, at path: FieldPath, into report: inout Report) {
    if retries.attempts < 0 { report.error(path / "attempts", "attempts cannot be negative") }
    if retries.attempts == 0, retries.perTryTimeout != nil || retries.retryOn != nil || retries.writesRemoteLocalities {
      report.error(
        path, "retries are configured but switched off: attempts is 0 or missing", hint: "write attempts, or nothing else")
    }
    guard let text = retries.retryOn else { return }
    for word in parse(text).unknown {
      let hint = Spelling.nearest(to: word, among: names).map { "did you mean '\($0)'?" }
      report.error(path / "retryOn", "'\(word.prefix(60))' is not a retry condition or status code", hint: hint)
    }
  }
}
