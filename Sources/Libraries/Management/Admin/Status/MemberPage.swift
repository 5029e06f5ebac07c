import AdminProtocol
import FeatureSupport
import Membership
import Primitives

/// Filters and paginates members by the query parameters `state`, `unseen`, `after` and `limit`. Pagination is by name, so a node
/// that joins or leaves meanwhile does not shift others between pages.
struct MemberPage {
  private static let states: [String] =
    MemberState.allCases.map { "\($0)" } + ["stopped", MemberInfo.unseen] + MemberHealthInfo.troubles

  /// Scripts treat every entry as a joined member, so unseen nodes are listed only on request.
  let includesUnseen: Bool
  private var state: String?
  private var after: NodeName?
  private var limit: Int = .max

  /// All members.
  init(includesUnseen: Bool = false) { self.includesUnseen = includesUnseen }

  init(_ query: QueryParameters) throws(AdminFailure) {
    includesUnseen = query["unseen"] == "true" || [MemberInfo.unseen, "refused"].contains(query["state"])
    if let text = query["state"] {
      guard Self.states.contains(text) else {
        throw Self.failure("state", text, "one of " + Self.states.joined(separator: ", "))
      }
      state = text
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
    AdminFailure.invalid("\(name) is '\(text.prefix(80))', and has to be \(expected)")
  }

  /// - Parameter members: sorted by name.
  func select(from members: [MemberInfo]) -> [MemberInfo] {
    let start: Int = after.map { last in members.partitionPoint { $0.name <= last.string } } ?? 0
    return Array(members[start...].filter { state == nil || $0.state == state || $0.shownState == state }.prefix(limit))
  }
}
