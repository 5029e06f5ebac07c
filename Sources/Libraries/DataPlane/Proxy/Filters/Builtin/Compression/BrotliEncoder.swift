import WebAssembly

/// brotli (RFC 7932) by the system's library.
final class BrotliEncoder: StreamEncoder {
  typealias Raw = UnsafeMutableRawPointer
  typealias Count = UnsafeMutablePointer<Int>

  struct Library: Sendable {
    let create: @convention(c) (Raw?, Raw?, Raw?) -> Raw?
    let set: @convention(c) (Raw, Int32, Int32) -> Int32
    let compress:
      @convention(c) (Raw, Int32, Count, UnsafeMutablePointer<UnsafeRawPointer?>, Count, UnsafeMutablePointer<Raw?>, Count?) ->
        Int32
    let hasMoreOutput: @convention(c) (Raw) -> Int32
    let destroy: @convention(c) (Raw) -> Void
  }

  private enum Parameter: Int32 { case mode = 0, quality = 1, windowBits = 2, sizeHint = 5 }

  static let library = LoadedFunctions(
    ["CreateInstance", "SetParameter", "CompressStream", "HasMoreOutput", "DestroyInstance"].map { "BrotliEncoder" + $0 },
    of: "libbrotlienc.so.1"
  ).map { Library(create: $0[0], set: $0[1], compress: $0[2], hasMoreOutput: $0[3], destroy: $0[4]) }

  private let library: Library
  private let state: Raw

  init?(quality: Int32, windowBits: Int32, mode: Int32, length: UInt64?) {
    guard let library = Self.library, let state = library.create(nil, nil, nil) else { return nil }
    self.library = library
    self.state = state
    // Cap the size hint: from 1 MiB upwards, the library allocates tables of 4 MiB or more.
    let hint = Int32(min(length ?? .max, 1 << 19))
    for (parameter, value) in [(Parameter.mode, mode), (.quality, quality), (.windowBits, windowBits), (.sizeHint, hint)] {
      guard library.set(state, parameter.rawValue, value) != 0 else { return nil }
    }
  }

  deinit { library.destroy(state) }

  func encode(_ input: UnsafeRawBufferPointer, isLast: Bool, to output: inout [UInt8]) -> Bool {
    let flush: Int32 = 1
    let finish: Int32 = 2
    var next = input.baseAddress
    var left = input.count
    var isSound = true
    repeat {
      output.appendEncoded { room in
        var place = room.baseAddress
        var unused = room.count
        isSound = library.compress(state, isLast ? finish : flush, &left, &next, &unused, &place, nil) != 0
        return unused
      }
    } while isSound && (left > 0 || library.hasMoreOutput(state) != 0)
    return isSound
  }
}
