import Glibc
import Testing

@testable import MeshActors
@testable import Networking

@Suite struct CallingProcessTests {
  private static let reviews = "0::/system.slice/reviews.service\n"

  @Test(arguments: [
    "0::/user.slice/user-1000.slice/user@1000.service/app.slice/reviews.service",
    "0::/system.slice/other.service/reviews.service", "0::/machine.slice/box.scope/system.slice/reviews.service",
  ])
  func `a unit of the same name elsewhere is another service`(groups: String) throws {
    let other = try #require(CallingProcess.service(inControlGroups: groups))
    #expect(other != CallingProcess.service(inControlGroups: Self.reviews))
  }

  @Test func `a group below a service belongs to it, and a user's manager is no service`() {
    let service = CallingProcess.service(inControlGroups:)
    #expect(service("0::/system.slice/reviews.service/workers") == service(Self.reviews))
    #expect(service("0::/user.slice/user-1000.slice/user@1000.service/init.scope") == nil)
  }

  @Test func `a process id that another user has by now is nobody`() {
    #expect(CallingProcess(PeerCredentials(process: getpid(), user: geteuid(), group: 0)) != nil)
    #expect(CallingProcess(PeerCredentials(process: getpid(), user: geteuid() + 1, group: 0)) == nil)
  }
}
