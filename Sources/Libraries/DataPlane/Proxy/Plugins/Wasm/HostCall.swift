import WebAssembly

/// One call of a module to the host. Reads its arguments in their order, and checks every address.
struct HostCall {
  let machine: WasmVM
  private let arguments: WasmInstance.Arguments
  private var position = 0

  init(_ machine: WasmVM, _ arguments: WasmInstance.Arguments) {
    self.machine = machine
    self.arguments = arguments
  }

  mutating func wideNumber() -> UInt64 {
    defer { position += 1 }
    return arguments[position]
  }

  mutating func number() -> UInt32 { UInt32(truncatingIfNeeded: wideNumber()) }

  mutating func choice<Choice: RawRepresentable<UInt32>>(_ type: Choice.Type) throws -> Choice {
    guard let choice = Choice(rawValue: number()) else { throw WasmStatus.badArgument }
    return choice
  }

  /// Reads the guest memory given by the next two arguments, an address and a length.
  mutating func bytes(upTo limit: Int = FilterLimits.bodyBytes) throws -> [UInt8] {
    let address = number()
    let count = Int(number())
    let range = try memory(at: address, count: count)
    guard count <= limit else { throw WasmStatus.badArgument }
    return Array(range)
  }

  mutating func text() throws -> String { String(decoding: try bytes(), as: UTF8.self) }

  mutating func pairs() throws -> [HeaderPair] { try WasmPairs.decode(bytes()) }

  /// Whether the next argument, the address for a result, is non-null.
  var wantsResult: Bool { UInt32(truncatingIfNeeded: arguments[position]) != 0 }

  /// Writes a result to the address in the next argument.
  mutating func put(_ value: some FixedWidthInteger) throws {
    let address = number()
    try withUnsafeBytes(of: value.littleEndian) { try memory(at: address, count: $0.count).copyMemory(from: $0) }
  }

  /// Copies a result into memory that the module allocates, and writes its address and length.
  mutating func put(bytes: [UInt8]) throws {
    // Reject calls made from inside the module's allocator, which would recurse.
    guard let guest = machine.guest, let allocator = machine.allocator, !machine.isAllocating else {
      throw WasmStatus.invalidMemoryAccess
    }
    machine.isAllocating = true
    defer { machine.isAllocating = false }
    let address = bytes.isEmpty ? 0 : try guest.call(allocator, UInt32(bytes.count)) ?? 0
    guard address != 0 || bytes.isEmpty else { throw WasmStatus.invalidMemoryAccess }
    try write(bytes, at: address)
    try put(address)
    try put(UInt32(bytes.count))
  }

  func write(_ bytes: [UInt8], at address: UInt32) throws {
    try bytes.withUnsafeBytes { try memory(at: address, count: $0.count).copyMemory(from: $0) }
  }

  func memory(at address: UInt32, count: Int) throws -> UnsafeMutableRawBufferPointer {
    guard let range = machine.guest?.memory(at: address, count: count) else { throw WasmStatus.invalidMemoryAccess }
    return range
  }

  /// The stream of the effective context.
  var stream: WasmFilter? { machine.streams[machine.effectiveContext] }

  func found<Value>(_ value: Value?) throws -> Value {
    guard let value else { throw WasmStatus.notFound }
    return value
  }

  func require(_ condition: Bool) throws { if !condition { throw WasmStatus.badArgument } }
}
