import FoundationEssentials
import Testing

@testable import Capture

@Suite struct ContainerTests {
  @Test(arguments: ["app=web", "app.kubernetes.io/name=/a/", "a/=", "a=2f"])
  func `a label is read back from the name of its unit`(label: String) throws {
    let selector = try ContainerSelector(label: label)
    #expect(try ContainerSelector(instance: selector.instance) == selector && !selector.instance.contains("/"))
  }

  @Test(arguments: ["", "../a", "-a", "a b", "a:b", "%n", "a\nExecStart=x", "a; flush ruleset"])
  func `texts that would not stay text in units and rules are refused`(text: String) {
    #expect(throws: CaptureError.self) { try ContainerSelector(name: text) }
    #expect(throws: CaptureError.self) { try ContainerSelector(label: "\(text)=a") }
  }

  @Test func `published ports come before exposed ones, and UDP is left out`() throws {
    let text = """
      {"NetworkSettings": {"Ports": {"443/tcp": [{"HostIp": "::", "HostPort": "32768"}, {"HostIp": "127.0.0.1", "HostPort": "1"}]}},
       "State": {"Pid": 0}, "Config": {"ExposedPorts": {"22/tcp": {}, "53/udp": {}, "80/tcp": {}}},
       "HostConfig": {"PortBindings": {"80/tcp": [{"HostIp": "", "HostPort": "8088"}], "443/tcp": [{"HostPort": ""}], "9/tcp": null}}}
      """
    let container = EngineContainer(name: "a", try JSONDecoder().decode(EngineContainer.Details.self, from: Data(text.utf8)))
    #expect(container.ports == [80, 443, 22] && container.published == [8088: 80, 32768: 443] && container.process == nil)
  }

  @Test func `the alias of a link is no name`() throws {
    let text = #"{"Id": "0a", "Names": ["/web/db", "/postgres"], "Labels": null}"#
    #expect(try JSONDecoder().decode(EngineContainer.Summary.self, from: Data(text.utf8)).name == "postgres")
  }
}
