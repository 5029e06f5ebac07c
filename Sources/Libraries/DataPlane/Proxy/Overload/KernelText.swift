import Glibc
import Primitives

/// A procfs or cgroup file. Numbers are parsed from raw bytes, as these files are read several times a second.
struct KernelText {
  private let bytes: UnsafeRawBufferPointer

  /// The largest buffer that Swift still allocates on the stack.
  private static let shortBytes = 1024
  /// Large enough for a control group's statistics, and for every other file read here.
  private static let longBytes = 16 * 1024

  /// Passes the file's text to `body`, or empty text if it is unreadable. The text is valid only during `body`.
  ///
  /// - Parameter isShort: true for a file of one line, which is read into a smaller buffer.
  static func read<Result>(_ path: String, isShort: Bool = false, _ body: (KernelText) -> Result) -> Result {
    withUnsafeTemporaryAllocation(byteCount: isShort ? shortBytes : longBytes, alignment: 1) { room in
      let descriptor = path.withCString { open($0, O_RDONLY | O_CLOEXEC) }
      guard descriptor >= 0 else { return body(KernelText(bytes: UnsafeRawBufferPointer(start: nil, count: 0))) }
      defer { close(descriptor) }
      let count = Glibc.read(descriptor, room.baseAddress, room.count)
      return body(KernelText(bytes: UnsafeRawBufferPointer(rebasing: room[..<max(0, count)])))
    }
  }

  /// The number that the text begins with, or that follows its first blank.
  func firstNumber() -> Int? { number(from: 0) }
  func secondNumber() -> Int? { bytes.firstIndex(of: Self.blank).flatMap { number(from: $0 + 1) } }

  /// The number that follows `name`, which includes any spaces, in the line that begins with `start`.
  func number(after name: StaticString, inLine start: StaticString = "") -> Int? {
    var line = 0
    while line < bytes.count {
      let end = bytes[line...].firstIndex(of: Self.lineEnd) ?? bytes.count
      if begins(line, start) {
        // Without a start, the name itself has to begin the line.
        let places = start.utf8CodeUnitCount == 0 ? line..<(line + 1) : line..<end
        if let place = places.first(where: { begins($0, name) }) { return number(from: place + name.utf8CodeUnitCount) }
      }
      line = end + 1
    }
    return nil
  }

  /// The rest of the first line that begins with `start`.
  func line(after start: StaticString) -> String? { lines(after: start).first }

  /// The rest of each line that begins with `start`.
  func lines(after start: StaticString) -> [String] {
    var found: [String] = []
    var line = 0
    while line < bytes.count {
      let end = bytes[line...].firstIndex(of: Self.lineEnd) ?? bytes.count
      if begins(line, start) { found.append(String(decoding: bytes[(line + start.utf8CodeUnitCount)..<end], as: UTF8.self)) }
      line = end + 1
    }
    return found
  }

  private static let blank = UInt8(ascii: " ")
  private static let lineEnd = UInt8(ascii: "\n")

  private func begins(_ place: Int, _ text: StaticString) -> Bool {
    let count = text.utf8CodeUnitCount
    guard count > 0 else { return true }
    guard let base = bytes.baseAddress, place + count <= bytes.count else { return false }
    return memcmp(base + place, text.utf8Start, count) == 0
  }

  private func number(from place: Int) -> Int? {
    let end = bytes[place...].firstIndex { !ASCII.isDigit($0) } ?? bytes.count
    return parseDecimal(UnsafeRawBufferPointer(rebasing: bytes[place..<end]), max: UInt64(Int.max)).map { Int($0) }
  }
}
