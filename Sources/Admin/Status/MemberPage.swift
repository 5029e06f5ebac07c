import Membership
import Primitives

/// The part of the members that a query asks for: `state`, `after` and `limit`. Pages follow by name, so that a node that joins or goes
/// meanwhile moves no other to another page.
struct MemberPage {
  private var state: MemberState?
  private var after: NodeName?
  private var limit: Int = .max

  /// All members.
  init() {}

  init(_ query: QueryParameters) throws(AdminFailure) {
    if let text = query["state"] {
      guard let named = MemberState.allCases.first(where: { "\($0)" == text }) else {
        throw Self.failure("state", text, "one of " + MemberState.allCases.map { "\($0)" }.joined(separator: ", "))
      }
      state = named
    }
    if let text = query["after"] {
      guard let name = try? NodeName(text) else { throw Self.failure("after", text, "the name of a node") }
      after = name
    }
    if let text = query["limit"] {
      guard let count = Int(text), count > 0 else { throw Self.failure("limit", text, "a number from 1 on") }
      limit = count
    }
  }

  private static func failure(_ name: String, _ text: String, _ expected: String) -> AdminFailure {
    AdminFailure(code: .invalid, message: "\(name) is '\(text.prefix(80))', and has to be \(expected)")
  }

  /// - Parameter members: sorted by name.
  func select(from members: [Member]) -> [Member] {
    let start: Int = after.map { last in members.partitionPoint { $0.name <= last } } ?? 0
    return Array(members[start...].filter { state == nil || $0.state == state }.prefix(limit))
  }
}
