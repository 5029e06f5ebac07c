import Cluster
import Proxy
import SnapshotModel
import Synchronization

/// The access log files that the configuration names, each opened once.
final class RequestLogs: Sendable {
  /// A file is closed when its last sink is released, so that repeatedly renaming a log leaks no descriptors.
  private struct File: Sendable {
    weak var log: LogOutput?
  }

  private let open = Mutex<[String: File]>([:])
  private let filesMax: Int
  /// Errors that are logged already: a failed log is tried again and again.
  private let told = Mutex<Set<String>>([])
  private let directory: String
  private let log: NodeLog

  /// The configuration chooses only file names, not paths. The files get their own folder, so they cannot clash with the node's.
  init(in dataDirectory: String, _ log: NodeLog, filesMax: Int = LogLimits.requestLogsMax) {
    self.filesMax = filesMax
    directory = "\(dataDirectory)/access-logs"
    self.log = log
  }

  /// Returns the options with the wanted access logs. A file that cannot be written is reported in the node's own log.
  func options(for wanted: AccessLog, over options: ProxyOptions) -> ProxyOptions {
    var options = options
    options.accessLog = sink(wanted.file ?? "")
    options.accessLogFormat = wanted.format
    options.otherAccessLogs = wanted.others.compactMap { other in
      sink(other.file ?? "").map { AccessLogOutput(format: other.format, sink: $0) }
    }
    return options
  }

  func sink(_ path: String) -> (@Sendable ([UInt8]) -> Void)? {
    switch path {
    case "": return nil
    case "/dev/stdout": return { LogOutput.standardOutput.add(calls: $0) }
    case "/dev/stderr": return { [output = log.output] in output.add(calls: $0) }
    default: break
    }
    let name = path.split(separator: "/").last.map {
      $0.filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "." || $0 == "-") }
    }
    guard let name, name.contains(where: { $0 != "." }) else {
      warn("accessLogFile '\(path)' names no file")
      return nil
    }
    return open.withLock { known in
      if let found = known[name]?.log { return { found.add(calls: $0) } }
      known = known.filter { $0.value.log != nil }
      guard known.count < filesMax else {
        warn("access logs beyond the first \(filesMax)")
        return nil
      }
      let made = LogOutput(LogDestination(name: "\(directory)/\(name)") { self.openFile(name) })
      known[name] = File(log: made)
      return { made.add(calls: $0) }
    }
  }

  /// Runs on the log's own thread, so that publishing a revision never waits for the disk.
  private func openFile(_ name: String) -> Int32? {
    do {
      try createDirectories(directory)
      let descriptor = try LogDestination.open("\(directory)/\(name)", isOwn: true, awaitsReader: true)
      log.info("requests are logged to \(directory)/\(name)")
      return descriptor
    } catch {
      warn("\(error)")
      return nil
    }
  }

  private func warn(_ problem: String) {
    if told.withLock({ $0.insert(problem).inserted }) { log.warning("\(problem): requests are not logged") }
  }
}
