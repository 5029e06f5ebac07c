import WebAssembly

/// gzip (RFC 1952) by the system's zlib.
final class GzipEncoder: StreamEncoder {
  private let library: Zlib
  /// Allocated on the heap, because zlib keeps a pointer to the stream.
  private let stream: UnsafeMutablePointer<Zlib.Stream>

  init?(level: Int32, windowBits: Int32, memoryLevel: Int32, strategy: Int32) {
    guard let library = Zlib.system else { return nil }
    self.library = library
    stream = .allocate(capacity: 1)
    stream.initialize(to: Zlib.Stream())
    let deflated: Int32 = 8
    let gzipFormat: Int32 = 16
    let size = Int32(MemoryLayout<Zlib.Stream>.size)
    guard library.deflateBegin(stream, level, deflated, windowBits + gzipFormat, memoryLevel, strategy, "1", size) == 0 else {
      return nil
    }
  }

  deinit {
    _ = library.deflateEnd(stream)
    stream.deallocate()
  }

  func encode(_ input: UnsafeRawBufferPointer, isLast: Bool, to output: inout [UInt8]) -> Bool {
    let syncFlush: Int32 = 2
    let finish: Int32 = 4
    let ok: Int32 = 0
    let streamEnd: Int32 = 1
    let noProgress: Int32 = -5
    stream.pointee.input.next = input.baseAddress
    stream.pointee.input.available = UInt32(input.count)
    var status = ok
    repeat {
      output.appendEncoded { room in
        stream.pointee.output.next = room.baseAddress
        stream.pointee.output.available = UInt32(room.count)
        status = library.deflateStep(stream, isLast ? finish : syncFlush)
        return Int(stream.pointee.output.available)
      }
    } while status == ok && stream.pointee.output.available == 0
    return isLast ? status == streamEnd : status == ok || status == noProgress
  }
}
