import AdminProtocol
import Capture
import Primitives
import Problems
import Synchronization

/// The latest report from each container watcher on this host.
public final class AttachmentReports: Sendable {
  private struct Entry {
    let problems: [Problem]
    let received: Instant
  }

  private static let silenceMax: Duration = AttachmentReport.interval * 6
  /// There is one container watcher for each project or selector.
  private static let followersMax: Int = 1024

  private let entries: Mutex<[String: Entry]> = Mutex([:])

  func take(_ report: AttachmentReport, at now: Instant) {
    var problems = report.problems.prefix(AttachmentReport.problemsMax).filter {
      [.attachedContainer, .captureBlocked].contains($0.code) && $0.severity < .notReady
    }
    if report.keepsRestrictions != true, let problem = Self.problem(ofOutdated: report.unit) { problems.append(problem) }
    entries.withLock {
      if $0.count < Self.followersMax || $0[report.unit] != nil { $0[report.unit] = Entry(problems: problems, received: now) }
    }
  }

  private static func problem(ofOutdated unit: String) -> Problem? {
    guard let attached = AttachedContainers.all.first(where: { $0.unit == unit }), !attached.arguments.contains("--fail-closed")
    else { return nil }
    return Problem(
      .attachedContainer, "\(attached.selector) is still attached by 0.6.0, so no policy holds there while the node is stopped",
      severity: .warning, remedy: "at a time when its connections may end: systemctl restart \(unit)")
  }

  public func problems(at now: Instant) -> [Problem] {
    entries.withLock { $0 }.sorted { $0.key < $1.key }.flatMap { unit, entry -> [Problem] in
      guard now - entry.received > Self.silenceMax else { return entry.problems }
      guard let attached = AttachedContainers.all.first(where: { $0.unit == unit }) else {
        entries.withLock { $0[unit] = nil }
        return []
      }
      return [
        Problem(
          .attachedContainer, "\(attached.selector) is attached, but its unit does not answer, so nothing is captured",
          remedy: "systemctl restart \(unit)")
      ]
    }
  }
}
