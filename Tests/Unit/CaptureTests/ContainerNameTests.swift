import FoundationEssentials
import Primitives
import Testing

@testable import Capture

@Suite struct ContainerNameTests {
  private func container(_ name: String, service: String = "", aliases: [String] = []) throws -> EngineContainer {
    let text = #"{"State": {"Pid": 7}, "NetworkSettings": {"Networks": {"a": {"Aliases": \#(aliases)}, "b": null}}}"#
    let details = try JSONDecoder().decode(EngineContainer.Details.self, from: Data(text.utf8))
    return EngineContainer(name: name, labels: [ComposeLabel.project: "shop", ComposeLabel.service: service], details)
  }

  @Test func `no two containers get the same name`() throws {
    var random = SeededGenerator(seed: 1)
    let pieces = ["a", "A", "_", "-", ".", "1", String(repeating: "consumer-", count: 6)]
    for _ in 0..<200 {
      let texts = Set(
        (0..<8).map { _ in "x" + (0...random.index(below: 4)).map { _ in pieces[random.index(below: pieces.count)] }.joined() })
      let all = try texts.map { try container($0, service: $0) }
      let names = all.map { $0.among(all).workloadName }
      #expect(Set(names).count == texts.count, "\(texts)")
      #expect(Set(all.map { ComposeProject.meshService(of: $0.among(all)) }).count == texts.count, "\(texts)")
      #expect(names.allSatisfy { (try? DNSLabel($0)) != nil })
    }
  }

  @Test func `a name that is free stays as earlier versions have made it`() throws {
    let all = [try container("shop_web_1", service: "my_web"), try container("shop-db-1", service: "db")]
    #expect(all.map { $0.among(all).workloadName } == ["shop-web-1", "shop-db-1"])
    #expect(all.map { ComposeProject.meshService(of: $0.among(all)) } == ["my-web", "db"])
  }

  @Test func `a service has its own spelling and its aliases, but not the names of one replica`() throws {
    let aliases = ["shop-my_web-1", "my_web", "Front", "www.shop.test", "0123456789ab", "a=b"]
    let web = try container("shop-my_web-1", service: "my_web", aliases: aliases)
    #expect(ComposeProject.aliases(of: web) == ["front", "my_web", "www.shop.test"])
  }
}
