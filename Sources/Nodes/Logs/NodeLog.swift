import CLinux
import FoundationEssentials
import Glibc
import NodeSetup
import Primitives
import Synchronization
import Telemetry

/// The node's log: one line an event, for people. Callers write only changes of state, so that it does not flood.
public final class NodeLog: Sendable {
  public typealias Level = Journal.Level

  let output: LogOutput
  private let node: String
  private let isJournal: Bool
  /// The latest lines of the node's log, kept for `diagnose`.
  private let recent = Mutex<[UInt8]>([])

  /// Appends to `path`, or writes to standard error.
  ///
  /// - Parameter isService: the node starts even if it cannot open the file.
  init(node: String, path: String?, isService: Bool = false) throws(StartFailure) {
    self.node = node
    var destination = LogDestination.standardError
    var failure: StartFailure?
    do throws(StartFailure) {
      if let path { destination = try LogDestination(path: path) }
    } catch {
      guard isService else { throw error }
      failure = error
    }
    let isJournal = destination === LogDestination.standardError && Journal.isStandardError
    self.isJournal = isJournal
    output = LogOutput(destination) {
      NodeLog.line(.warning, node, "\($0) lines of this log could not be written", isJournal: isJournal)
    }
    if let failure { warning("\(failure); the node logs here until its next start") }
  }

  /// Directs the process's crash reports to this log.
  func takeCrashes() { cl_crash_report(output.destination.descriptor ?? STDERR_FILENO, node) }

  func info(_ text: String) { write(.info, text) }
  func warning(_ text: String) { write(.warning, text) }
  func error(_ text: String) { write(.error, text) }

  private static func line(_ level: Level, _ node: String, _ text: String, isJournal: Bool) -> [UInt8] {
    let event = "\(level.rawValue) \(node) \(oneLine(text))"
    let line = isJournal ? Journal.marked(event, as: level) : "\(clock(Date().timeIntervalSince1970)) \(event)"
    return Array("\(line)\n".utf8)
  }

  private func write(_ level: Level, _ text: String) {
    let line = Self.line(level, node, text, isJournal: false)
    output.add(events: isJournal ? Self.line(level, node, text, isJournal: true) : line)
    recent.withLock { lines in
      lines += line
      guard lines.count > LogLimits.recentBytesMax * 2 else { return }
      lines.removeFirst(lines.count - LogLimits.recentBytesMax)
      lines.removeFirst((lines.firstIndex(of: ASCII.newline) ?? -1) + 1)
    }
  }

  /// The latest lines of the node's own log, wherever they were written.
  var latest: String { recent.withLock { String(decoding: $0, as: UTF8.self) } }

  /// Sanitises text from other hosts, so that it cannot break a line or send escape sequences to a terminal.
  private static func oneLine(_ text: String) -> String {
    text.unicodeScalars.map { scalar -> String in
      if scalar == "\n" { return " " }
      return scalar.steersTerminals ? scalar.escaped(asASCII: true) : String(scalar)
    }.joined()
  }

  static func clock(_ unixSeconds: Double) -> String { UTCTime.preciseText(milliseconds: UInt64(max(0, unixSeconds * 1000))) }
}

/// The reason why a node could not start, with the remedy.
public struct StartFailure: Error, CustomStringConvertible {
  public let description: String
  /// Only the operator can decide how to go on, so a service must not try again.
  public let isFinal: Bool

  public init(_ description: String, isFinal: Bool = false) {
    self.description = description
    self.isFinal = isFinal
  }
}
