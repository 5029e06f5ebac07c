import CLinux
import CLua
import Primitives
import Synchronization

struct LuaError: Error, CustomStringConvertible {
  let description: String
  /// The script ran too long.
  var isOverrun: Bool = false
}

/// An interpreter with `LuaPrelude` loaded. It exchanges lists of strings with the host. Confined to one thread.
package final class LuaState {
  typealias Strings = [[UInt8]]

  private static let isLibraryLoaded = Mutex(false)

  private static let limits = clua_limits(
    memory: FilterLimits.luaMemoryBytes, memory_of_all: FilterLimits.allLuaMemoryBytes, stack: FilterLimits.luaStackBytes,
    instructions: Int64(FilterLimits.luaCallback.instructions), slice_nanoseconds: Int64(FilterLimits.slice.nanosecondsClamped),
    stall_nanoseconds: Int64(FilterLimits.luaCallback.time.nanosecondsClamped))

  private var state: OpaquePointer?
  private let mayGoOn: () -> Bool
  private let host: (Strings) -> Strings
  /// The host's last results, which Lua copies.
  private var results: CStrings?

  /// - Parameter mayGoOn: is called after each time slice of a call. If it returns false, the script is stopped.
  init(mayGoOn: @escaping () -> Bool, host: @escaping (Strings) -> Strings) throws(LuaError) {
    self.mayGoOn = mayGoOn
    self.host = host
    let isLoaded = Self.isLibraryLoaded.withLock { isLoaded in
      if !isLoaded { isLoaded = clua_load_library() }
      return isLoaded
    }
    guard isLoaded else {
      throw LuaError(description: "Lua filters need LuaJIT; install the package libluajit-5.1-2 or luajit on every node")
    }
    let callback: clua_host = { Unmanaged<LuaState>.fromOpaque($0).takeUnretainedValue().callHost($1) }
    let question: clua_may_go_on = { Unmanaged<LuaState>.fromOpaque($0).takeUnretainedValue().mayGoOn() }
    cl_use_signal_stack()
    state = clua_new(Self.limits, callback, question, Unmanaged.passUnretained(self).toOpaque())
    try call([Array(LuaPrelude.source.utf8)])
  }

  deinit { if let state { clua_free(state) } }

  var memoryBytes: Int { state.map { clua_memory($0) } ?? 0 }

  /// Compiles a script without running it.
  package static func check(_ source: String) throws {
    try LuaState(mayGoOn: { true }, host: { _ in [] }).call(["check", source].map { Array($0.utf8) })
  }

  /// The methods of strings and of all objects of Envoy's API.
  package static func methods() throws -> Set<String> {
    var names: Set<String> = []
    let state = try LuaState(
      mayGoOn: { true },
      host: { arguments in
        names.formUnion(arguments.map { String(decoding: $0, as: UTF8.self) })
        return []
      })
    try state.call([Array("methods".utf8)])
    return names
  }

  func call(_ arguments: Strings) throws(LuaError) {
    guard let state else { throw LuaError(description: "this LuaJIT cannot limit memory; install version 2.1") }
    let strings = CStrings(arguments)
    let error = withExtendedLifetime(strings) { clua_call(state, strings.list) }
    results = nil
    if let error {
      throw LuaError(
        description: String(String(cString: error).prefix(FilterLimits.nameBytes)), isOverrun: clua_is_overrun(error))
    }
  }

  private func callHost(_ arguments: clua_strings) -> clua_strings {
    let items = UnsafeBufferPointer(start: arguments.items, count: arguments.count)
    // A call with oversized arguments gets no result. `write` is exempt, because the filter chain enforces the
    // limit on body length.
    let fits =
      items.reduce(0) { $0 + $1.count } <= FilterLimits.bodyBytes + FilterLimits.headerBytes
      || UnsafeRawBufferPointer(start: items[0].bytes, count: items[0].count).elementsEqual("write".utf8)
    let strings = CStrings(fits ? host(items.map { Array(UnsafeRawBufferPointer(start: $0.bytes, count: $0.count)) }) : [])
    results = strings
    return strings.list
  }
}

extension LuaState.Strings {
  /// Encodes a boolean for Lua: true as one empty string, which is truthy, and false as no value.
  static func truth(_ value: Bool) -> Self { value ? [[]] : [] }
}

/// Copies of strings at stable addresses.
private final class CStrings {
  private let items: UnsafeMutableBufferPointer<clua_string>

  init(_ strings: LuaState.Strings) {
    items = .allocate(capacity: strings.count)
    for (index, string) in strings.enumerated() {
      let copy = UnsafeMutableRawPointer.allocate(byteCount: string.count + 1, alignment: 1)
      copy.copyMemory(from: string, byteCount: string.count)
      items.initializeElement(at: index, to: clua_string(bytes: copy, count: string.count))
    }
  }

  deinit {
    for item in items { item.bytes?.deallocate() }
    items.deallocate()
  }

  var list: clua_strings { clua_strings(items: items.baseAddress, count: items.count) }
}
