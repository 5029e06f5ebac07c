import Primitives

/// The JSONPath of printer columns: `.name`, `[0]`, `[*]` and `[?(@.name=="value")]`. Anything else selects nothing.
struct JSONPath: Sendable {
  private enum Step {
    case member(String)
    case index(Int)
    case every
    case filter(member: String, value: String)
  }
  private var steps: [Step] = []

  init(_ text: String) {
    var rest = text[...]
    while let mark = rest.popFirst() {
      if mark == "[" {
        let selector = rest.prefix { $0 != "]" }
        rest = rest.dropFirst(selector.count + 1)
        steps.append(Self.step(selector))
        continue
      }
      var name = ""
      while let next = rest.first, next != ".", next != "[" {
        rest.removeFirst()
        name.append(next == "\\" ? rest.popFirst() ?? next : next)
      }
      steps.append(.member(name))
    }
  }

  private static func step(_ selector: Substring) -> Step {
    func bare(_ text: Substring) -> String { text.filter { !"\"' )".contains($0) } }
    if selector == "*" { return .every }
    if let index = Int(selector) { return .index(index) }
    let sides = selector.trimmingPrefix("?(@.").split(separator: "=")
    return sides.count == 2 ? .filter(member: bare(sides[0]), value: bare(sides[1])) : .member(bare(selector))
  }

  func values(in root: JSONValue) -> [JSONValue] {
    steps.reduce([root]) { values, step in
      values.flatMap { value -> [JSONValue] in
        let items = value.array ?? []
        switch step {
        case .member(let name): return value[name].map { [$0] } ?? []
        case .index(let index): return items.indices.contains(index) ? [items[index]] : []
        case .every: return items
        case .filter(let member, let wanted): return items.filter { $0[member]?.plainText == wanted }
        }
      }
    }
  }
}
