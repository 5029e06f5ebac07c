import Cluster
import Glibc

/// The pages of the program's file that are mapped into this process. The start runs much code once, and the kernel maps 64 KiB
/// around each page that is touched.
enum ProgramPages {
  /// `/proc/self/status` has under 2 KiB, plus a few bytes for each group and processor.
  private static let statusBytesMax: Int = 1 << 20

  /// Unmaps the pages. They stay in the page cache, so those still in use fault back in without a disk read.
  static func unmap() {
    guard !isDebugged, let headers else { return }
    let address = UInt(bitPattern: headers.baseAddress)
    for range in neverWritable(Array(headers), at: address, pageBytes: UInt(getpagesize())) {
      _ = madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
    }
  }

  /// The whole pages of the segments that equal the file. Relocated data is read-only by now too, but its segment is writable.
  ///
  /// - Parameter address: where the headers are in memory.
  static func neverWritable(_ headers: [Elf64_Phdr], at address: UInt, pageBytes: UInt) -> [Range<UInt>] {
    guard let table = headers.first(where: { $0.p_type == PT_PHDR }) else { return [] }
    let base = address - UInt(table.p_vaddr)
    return headers.filter { $0.p_type == PT_LOAD && $0.p_flags & UInt32(PF_W) == 0 }.compactMap { segment in
      let start = base + UInt(segment.p_vaddr)
      let first = (start + pageBytes - 1) / pageBytes * pageBytes
      let end = (start + UInt(segment.p_filesz)) / pageBytes * pageBytes
      return first < end ? first..<end : nil
    }
  }

  /// The program's ELF segment headers. getauxval(3) is looked up by name, since Swift's Glibc module lacks it.
  private static var headers: UnsafeBufferPointer<Elf64_Phdr>? {
    guard let symbol = dlsym(nil, "getauxval") else { return nil }
    let value = unsafeBitCast(symbol, to: (@convention(c) (UInt) -> UInt).self)
    return UnsafePointer(bitPattern: value(UInt(AT_PHDR))).map {
      UnsafeBufferPointer(start: $0, count: Int(value(UInt(AT_PHNUM))))
    }
  }

  /// Whether a debugger is attached. It writes its breakpoints into the code, and unmapping would discard them.
  private static var isDebugged: Bool {
    let status = String(decoding: (try? readFile("/proc/self/status", bytesMax: statusBytesMax)) ?? [], as: UTF8.self)
    return status.split(separator: "\n").contains { $0.hasPrefix("TracerPid:") && !$0.hasSuffix("\t0") }
  }
}
