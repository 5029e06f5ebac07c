/// The person for whom a task acts. It is a type of its own, since a task-local function crashes when Swift 6.3 optimises.
public struct Asker: Sendable {
  @TaskLocal public static var current: Asker?

  let uid: UInt32?
  let process: Int32?
  /// Looks up the person's name, which can take time.
  private let name: @Sendable () -> String?

  public init(uid: UInt32? = nil, process: Int32? = nil, name: @escaping @Sendable () -> String?) {
    self.uid = uid
    self.process = process
    self.name = name
  }

  public func callAsFunction() -> String? { name() }
}
