import Cluster
import Glibc

/// The pages of the program's file that are mapped into this process. The start runs much code once, and the kernel maps 64 KiB
/// around each page that is touched.
enum ProgramPages {
  /// Unmaps the pages. They stay in the page cache, so those still in use fault back in without a disk read.
  static func unmap() {
    guard let program = resolvedPath("/proc/self/exe") else { return }
    guard let file = fopen("/proc/self/smaps", "re") else { return }
    defer { fclose(file) }
    let lines: AnyIterator<String> = AnyIterator {
      withUnsafeTemporaryAllocation(of: CChar.self, capacity: 2 * Int(PATH_MAX)) { line in
        fgets(line.baseAddress, Int32(line.count), file).map { String(cString: $0) }
      }
    }
    for range in unchanged(of: program, smaps: lines) {
      _ = madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
    }
  }

  /// The file's read-only mappings without modified pages. Unmapping the others would lose relocations and breakpoints.
  static func unchanged(of path: String, smaps lines: some Sequence<String>) -> [Range<UInt>] {
    var ranges: [Range<UInt>] = []
    var candidate: Range<UInt>?
    for line in lines {
      if line.hasPrefix("Anonymous:") || line.hasPrefix("Swap:") {
        if !line.hasSuffix(" 0 kB\n") { candidate = nil }
        if line.hasPrefix("Swap:"), let range = exchange(&candidate, with: nil) { ranges.append(range) }
      } else if line.hasSuffix(" \(path)\n") {
        let words: [Substring] = line.split(separator: " ")
        let bounds: [UInt] = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
        guard bounds.count == 2, bounds[0] < bounds[1], words[1] == "r--p" || words[1] == "r-xp" else { continue }
        candidate = bounds[0]..<bounds[1]
      }
    }
    return ranges
  }
}
