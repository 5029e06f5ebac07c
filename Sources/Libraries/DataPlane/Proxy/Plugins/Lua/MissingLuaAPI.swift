import Primitives
import Telemetry

/// The Envoy Lua APIs that a script uses but this proxy lacks. The script stops at them, whereas in Envoy it might have gone on
/// to deny the request.
package struct MissingLuaAPI: Equatable {
  /// Functions, modules and object factories that Envoy has and the sandbox leaves out.
  private(set) var names: Set<String> = []
  /// Methods that neither Envoy's API nor the script itself has.
  private(set) var methods: Set<String> = []
  /// The unavailable variables that the script reads with `os.getenv`.
  private(set) var variables: Set<String> = []
  /// Namespaces of metadata that only Envoy's own filters fill.
  private(set) var namespaces: Set<String> = []
  private let isGuard: Bool

  private static let systemFunctions = ["execute", "exit", "remove", "rename", "tmpname", "setlocale"]
  private static let libraries = ["io", "debug", "package", "jit"]
  private static let functions = [
    "load", "loadstring", "loadfile", "dofile", "getfenv", "setfenv", "module", "newproxy", "gcinfo",
  ]
  private static let modules = ["bit", "coroutine", "math", "os", "string", "table", "table.new", "table.clear", "_G"]

  /// Whether the script may act as an access control, which requires it to call `respond`.
  static func isGuard(_ source: String) -> Bool { source.contains("respond") }

  /// Searches the script's tokens for missing APIs, without parsing or running it.
  ///
  /// - Parameter known: the names of the methods that exist, from `LuaState.methods`.
  package init(in source: String, known: Set<String>) {
    isGuard = Self.isGuard(source)
    let tokens = LuaToken.all(of: source)
    func token(_ index: Int) -> LuaToken? { tokens.indices.contains(index) ? tokens[index] : nil }
    // The names that the script may define itself, which are not reported as missing.
    var definedByScript: Set<String> = []
    var globals: [(name: String, shown: String)] = []
    for (index, current) in tokens.enumerated() {
      // A definition of the form `t["key"] = …`.
      if case .string(let key) = current, token(index + 1) == .sign("]"), token(index + 2) == .sign("=") {
        definedByScript.insert(key)
      }
      guard case .name(let name) = current else { continue }
      let before = token(index - 1)
      let after = token(index + 1)
      // `a:name` is a method and `a.name` a field, but `::name::` is a label and `a..name` a concatenation.
      let isMethod = before == .sign(":") && token(index - 2) != .sign(":") && after != .sign(":")
      let isField = before == .sign(".") && token(index - 2) != .sign(".")
      if after == .sign("=") || before == .name("local") || Self.namesFunction(tokens[..<index]) {
        definedByScript.insert(name)
      }
      if isMethod, !known.contains(name) { methods.insert(name) }
      let arguments = tokens[(index + 1)...]
      if isMethod || isField {
        check(member: name, ofOS: isField && token(index - 2) == .name("os"), arguments)
      } else if name == "require", let module = Self.literals(arguments).first, !Self.modules.contains(module) {
        names.insert("module \(module)")
      } else if Self.functions.contains(name), after == .sign("(") {
        globals.append((name, name))
      } else if Self.libraries.contains(name), after == .sign("."), case .name(let member)? = token(index + 2) {
        globals.append((name, "\(name).\(member)"))
      }
    }
    methods.subtract(definedByScript)
    names.formUnion(globals.filter { !definedByScript.contains($0.name) }.map(\.shown))
  }

  private mutating func check(member name: String, ofOS: Bool, _ arguments: ArraySlice<LuaToken>) {
    if ofOS, Self.systemFunctions.contains(name) { names.insert("os.\(name)") }
    let literals = Self.literals(arguments)
    guard let first = literals.first else { return }
    if ofOS, name == "getenv", SidecarVariable(rawValue: first) == nil { variables.insert(first) }
    if name == "get", !FilterValue.metadata([first]).mayExist { namespaces.insert(first) }
    if name == "set", literals.count > 1, literals[1].hasPrefix("envoy."),
      !["envoy.string", "envoy.bool"].contains(literals[1])
    {
      names.insert("object factory \(literals[1])")
    }
  }

  /// Whether the next name is that of `function a.b:name`.
  private static func namesFunction(_ before: ArraySlice<LuaToken>) -> Bool {
    var rest = before.suffix(16)
    while rest.last == .sign(".") || rest.last == .sign(":") { rest = rest.dropLast(2) }
    return rest.last == .name("function")
  }

  /// The first two arguments of a call, as far as they are plain strings.
  private static func literals(_ call: ArraySlice<LuaToken>) -> [String] {
    let tokens = Array(call.prefix(5))
    // A call is either `f "a"`, or `f("a", "b", …)` with the strings at the token positions 1 and 3.
    if case .string(let only)? = tokens.first { return [only] }
    var found: [String] = []
    for index in [1, 3] {
      guard index + 1 < tokens.count, tokens[index - 1] == .sign(index == 1 ? "(" : ","),
        case .string(let text) = tokens[index],
        tokens[index + 1] == .sign(",") || tokens[index + 1] == .sign(")")
      else { break }
      found.append(text)
    }
    return found
  }

  /// One warning for each kind of missing API, with its consequence.
  package var warnings: [String] {
    let skipped = "a request that reaches such a line goes on without the rest of the script"
    let refused = "a request that reaches such a line gets 503"
    func sentence(_ found: Set<String>, _ text: (String) -> String) -> String? {
      found.isEmpty ? nil : text(found.sorted().prefix(20).map { $0.prefix(80) }.joined(separator: ", "))
    }
    return [
      sentence(names) { "Lua scripts have no \($0) here; \(isGuard ? refused : skipped)" },
      sentence(methods) { "no object of Lua's API has the method \($0); \(isGuard ? refused : skipped)" },
      sentence(variables) {
        "os.getenv has \($0) only from environmentVariables of a ProxyConfig; without one, \(isGuard ? refused : "it returns nil")"
      },
      sentence(namespaces) { "no filter here sets the metadata \($0); it is nil" },
    ].compactMap { $0 }
  }
}
