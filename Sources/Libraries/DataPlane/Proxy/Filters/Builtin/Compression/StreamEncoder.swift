import SnapshotModel
import WebAssembly

/// Compresses one body, part by part.
protocol StreamEncoder: AnyObject {
  /// Appends all that a client needs to decode the input so far. False when the library has failed.
  func encode(_ input: UnsafeRawBufferPointer, isLast: Bool, to output: inout [UInt8]) -> Bool
}

extension Compressor.Library {
  /// Whether the compression library is available. The first call loads it.
  public var isInstalled: Bool {
    switch self {
    case .gzip: Zlib.system != nil
    case .brotli: BrotliEncoder.library != nil
    case .zstd: ZstdEncoder.library != nil
    }
  }

  /// The memory of one encoder, at most.
  var encoderBytes: Int {
    switch self {
    case .gzip(_, let windowBits, let memoryLevel, _): 1 << Int(windowBits + 2) + 1 << Int(memoryLevel + 9) + 8 << 10
    case .brotli(let quality, let windowBits, _): 2 << Int(windowBits) + (quality < 5 ? 2 << 20 : 4 << 20)
    case .zstd: 2 << 20
    }
  }

  /// Nil where the library is not installed, or has no memory.
  ///
  /// - Parameter length: the length of the whole body, if known. The encoder uses smaller tables for a short body.
  func makeEncoder(length: UInt64?) -> (any StreamEncoder)? {
    switch self {
    case .gzip(let level, let windowBits, let memoryLevel, let strategy):
      GzipEncoder(level: level, windowBits: windowBits, memoryLevel: memoryLevel, strategy: strategy)
    case .brotli(let quality, let windowBits, let mode):
      BrotliEncoder(quality: quality, windowBits: windowBits, mode: mode, length: length)
    case .zstd(let level, let hasChecksum): ZstdEncoder(level: level, hasChecksum: hasChecksum, length: length)
    }
  }
}

extension [UInt8] {
  /// Lets an encoder write one step of its output.
  ///
  /// - Parameter write: returns how many bytes of the room it has left unused.
  mutating func appendEncoded(_ write: (_ room: UnsafeMutableRawBufferPointer) -> Int) {
    withUnsafeTemporaryAllocation(byteCount: CompressionLimits.stepBytes, alignment: 1) { room in
      let unused = write(room)
      append(contentsOf: UnsafeRawBufferPointer(rebasing: room.dropLast(unused)))
    }
  }
}
