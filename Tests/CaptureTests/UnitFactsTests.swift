import Testing

@testable import Capture

@Suite struct UnitFactsTests {
  private func obstacle(_ command: String, _ properties: String) -> String? {
    let start = "ExecStart={ path=\(command.prefix { $0 != " " }) ; argv[]=\(command) ; ignore_errors=no ; pid=0 }"
    return UnitFacts(shown: "Id=a.service\nMainPID=0\n\(start)\n\(properties)\n").obstacle
  }

  @Test(arguments: [
    ("/opt/a", "PrivateNetwork=yes", "attach --pid"), ("/opt/a", "NetworkNamespacePath=/run/netns/absent", "attach --pid"),
    ("/sbin/ip netns exec blue /opt/a", "", "attach --pid"),
    ("/bin/true", "ConsistsOf=mesh-workload@a.service a@15-main.service", "; attach a@15-main.service"),
    ("/usr/bin/true", "", "the unit that runs it"), ("/usr/bin/docker run -p 80:80 a", "", "attach --pid $(docker inspect"),
    ("/bin/sh -c exec docker-compose up -d", "", "attach --pid $(docker inspect"),
    ("/usr/bin/podman run --cgroups=split a", "", "attach --pid $(podman inspect"),
    ("/usr/bin/docker run --network host a", "", "--cgroup PATH"),
  ])
  func `a unit whose application is elsewhere names what to attach`(command: String, properties: String, advice: String) {
    #expect(obstacle(command, properties)?.contains(advice) == true)
  }

  @Test(arguments: [
    ("/opt/a", "PrivateNetwork=no\nNetworkNamespacePath="), ("/opt/a", "NetworkNamespacePath=/proc/self/ns/net"),
    ("/opt/report --all true", "Type=oneshot"), ("/usr/bin/podman run --network=host --cgroups split a", ""),
    ("/usr/bin/podman system service", ""), ("/opt/a", "ConsistsOf=a-worker.service"),
  ])
  func `other units are attached`(command: String, properties: String) {
    #expect(obstacle(command, properties) == nil)
  }
}
