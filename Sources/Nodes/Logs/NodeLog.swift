import CLinux
import FoundationEssentials
import Glibc
import Primitives
import Synchronization
import Telemetry

/// The node's log: one line an event, for people. Written at once; kept from flooding by the callers' state changes.
public final class NodeLog: Sendable {
  public enum Level: String, Sendable {
    case info, warning, error
  }

  private let descriptor: Int32
  private let node: String
  /// The last line that was written lacks its end.
  private let isCut = Atomic(false)
  /// The latest lines of the node's own, for a report.
  private let recent = Mutex<[UInt8]>([])

  /// Appends to `path`, or writes to standard error.
  init(node: String, path: String?) throws(StartFailure) {
    self.node = node
    guard let path else {
      descriptor = STDERR_FILENO
      return
    }
    if let other = LogDestination.other(at: path) {
      throw StartFailure("cannot write the log \(path): \(other) is there; name another file")
    }
    let opened = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640)
    guard opened >= 0 else { throw StartFailure("cannot write the log \(path): \(String(cString: strerror(errno)))") }
    descriptor = opened
  }

  /// Lines without a node's name on standard output.
  static let standardOutput = NodeLog(descriptor: STDOUT_FILENO)

  private init(descriptor: Int32) {
    node = ""
    self.descriptor = descriptor
  }

  deinit { if descriptor > STDERR_FILENO { close(descriptor) } }

  /// From now on a crash of the process leaves its cause here.
  func takeCrashes() { cl_crash_report(descriptor, node) }

  func info(_ text: String) { write(.info, text) }
  func warning(_ text: String) { write(.warning, text) }
  func error(_ text: String) { write(.error, text) }

  /// Raw bytes of the access log, which end in a line end each.
  func append(_ bytes: [UInt8]) {
    bytes.withUnsafeBytes { buffer in _ = Glibc.write(descriptor, buffer.baseAddress, buffer.count) }
  }

  /// False when not all of the lines could be written.
  func appendWhole(_ lines: [UInt8]) -> Bool {
    // A line that was cut off must not swallow the next one.
    let bytes = (isCut.exchange(false, ordering: .relaxed) ? [0x0A] : []) + lines
    var start = 0
    while start < bytes.count {
      let count = bytes.withUnsafeBytes { buffer in
        Glibc.write(descriptor, buffer.baseAddress.map { $0 + start }, buffer.count - start)
      }
      if count > 0 {
        start += count
      } else if errno != EINTR {
        isCut.store(start == 0 ? bytes[0] != lines[0] : bytes[start - 1] != 0x0A, ordering: .relaxed)
        return false
      }
    }
    return true
  }

  /// The size of the file; 0 for standard output.
  var size: Int {
    var status = stat()
    return descriptor > STDERR_FILENO && fstat(descriptor, &status) == 0 ? Int(status.st_size) : 0
  }

  private func write(_ level: Level, _ text: String) {
    let now = Date().timeIntervalSince1970
    let line = Array("\(Self.clock(now)) \(level.rawValue) \(node) \(Self.oneLine(text))\n".utf8)
    append(line)
    recent.withLock { lines in
      lines += line
      guard lines.count > LogLimits.recentBytesMax * 2 else { return }
      lines.removeFirst(lines.count - LogLimits.recentBytesMax)
      lines.removeFirst((lines.firstIndex(of: 0x0A) ?? -1) + 1)
    }
  }

  /// The latest lines that tell of the node, whatever they were written to.
  var latest: String { recent.withLock { String(decoding: $0, as: UTF8.self) } }

  /// Names and messages of other hosts never break a line or reach a terminal as escapes.
  private static func oneLine(_ text: String) -> String {
    text.unicodeScalars.map { $0 == "\n" ? " " : $0.steersTerminals ? $0.escaped(asASCII: true) : String($0) }.joined()
  }

  static func clock(_ unixSeconds: Double) -> String {
    var bytes: [UInt8] = []
    UTCTime.append(milliseconds: UInt64(max(0, unixSeconds * 1000)), to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }
}

/// The reason why a node could not start, with the remedy.
public struct StartFailure: Error, CustomStringConvertible {
  public let description: String
  public init(_ description: String) { self.description = description }
}
