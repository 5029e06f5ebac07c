import CLinux
import Cluster
import Dispatch
import Glibc

/// The `crashes` file: fixed-size records, with a slot for this process. It is preallocated, so that a record fits on a full
/// disk. Nothing is synced, since the page cache survives a process crash.
final class CrashFile: Sendable {
  private static let recordBytes = Int(CL_CRASH_RECORD_BYTES)

  /// The records of earlier processes, oldest first.
  let deaths: [CrashRecord]
  private let descriptor: Int32
  /// Writes in the background, since records come from the control loop, which must not wait for the disk.
  private let writer = DispatchQueue(label: "crashes")

  init(path: String, kills: CrashRecord.KillCount?) throws(FileError) {
    let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard descriptor >= 0 else { throw FileError("\(path): \(String(cString: strerror(errno)))") }
    self.descriptor = descriptor
    var bytes = [UInt8](repeating: 0, count: SafeStartLimits.records * Self.recordBytes)
    _ = pread(descriptor, &bytes, bytes.count, 0)
    let records = stride(from: 0, to: bytes.count, by: Self.recordBytes).compactMap { start in
      CrashRecord(bytes: bytes[start..<start + Self.recordBytes])?.settled(by: kills)
    }
    deaths = records.suffix(SafeStartLimits.records - 1)
    guard write(deaths, from: 0, count: SafeStartLimits.records) else {
      throw FileError("\(path): \(String(cString: strerror(errno)))")
    }
    cl_crash_record(descriptor, Int64(deaths.count * Self.recordBytes))
  }

  deinit {
    cl_crash_record(-1, 0)
    close(descriptor)
  }

  /// Sets the record that the next process finds if this one is killed now.
  func setOwn(_ record: CrashRecord?) {
    writer.async { [self] in _ = write(record.map { [$0] } ?? [], from: deaths.count, count: 1) }
  }

  func forgetDeaths() { writer.async { [self] in _ = write([], from: 0, count: deaths.count) } }

  private func write(_ records: [CrashRecord], from first: Int, count: Int) -> Bool {
    var bytes = [UInt8](repeating: 0, count: count * Self.recordBytes)
    for (index, record) in records.enumerated() {
      let text = record.bytes.prefix(Self.recordBytes)
      bytes.replaceSubrange(index * Self.recordBytes..<index * Self.recordBytes + text.count, with: text)
    }
    return pwrite(descriptor, bytes, bytes.count, first * Self.recordBytes) == bytes.count
  }
}
