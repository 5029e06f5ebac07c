import WebAssembly

/// Zstandard (RFC 8878) by the system's library.
final class ZstdEncoder: StreamEncoder {
  typealias Raw = UnsafeMutableRawPointer

  struct Library: Sendable {
    let create: @convention(c) () -> Raw?
    let set: @convention(c) (Raw, Int32, Int32) -> Int
    let pledge: @convention(c) (Raw, UInt64) -> Int
    let compress: @convention(c) (Raw, Raw, Raw, Int32) -> Int
    let isError: @convention(c) (Int) -> UInt32
    let free: @convention(c) (Raw) -> Int
  }

  private enum Parameter: Int32 { case level = 100, windowBits = 101, hashBits = 102, chainBits = 103, checksum = 201 }

  /// `ZSTD_inBuffer` and `ZSTD_outBuffer`.
  private typealias Buffer = (start: UnsafeRawPointer?, size: Int, position: Int)

  static let library = LoadedFunctions(
    ["createCCtx", "CCtx_setParameter", "CCtx_setPledgedSrcSize", "compressStream2", "isError", "freeCCtx"].map {
      "ZSTD_" + $0
    },
    of: "libzstd.so.1"
  ).map { Library(create: $0[0], set: $0[1], pledge: $0[2], compress: $0[3], isError: $0[4], free: $0[5]) }

  private let library: Library
  private let context: Raw

  init?(level: Int32, hasChecksum: Bool, length: UInt64?) {
    guard let library = Self.library, let context = library.create() else { return nil }
    self.library = library
    self.context = context
    let settings: [(Parameter, Int32)] = [
      (.level, level), (.windowBits, CompressionLimits.zstdWindowBits), (.hashBits, CompressionLimits.zstdWindowBits),
      (.chainBits, CompressionLimits.zstdChainBits), (.checksum, hasChecksum ? 1 : 0),
    ]
    for (parameter, value) in settings where library.isError(library.set(context, parameter.rawValue, value)) != 0 {
      return nil
    }
    if let length, library.isError(library.pledge(context, length)) != 0 { return nil }
  }

  deinit { _ = library.free(context) }

  func encode(_ input: UnsafeRawBufferPointer, isLast: Bool, to output: inout [UInt8]) -> Bool {
    let flush: Int32 = 1
    let end: Int32 = 2
    var source: Buffer = (input.baseAddress, input.count, 0)
    var pending = 0
    repeat {
      output.appendEncoded { room in
        var target: Buffer = (UnsafeRawPointer(room.baseAddress), room.count, 0)
        pending = withUnsafeMutablePointer(to: &target) { target in
          withUnsafeMutablePointer(to: &source) { library.compress(context, target, $0, isLast ? end : flush) }
        }
        return room.count - target.position
      }
      if library.isError(pending) != 0 { return false }
    } while pending > 0 || source.position < source.size
    return true
  }
}
