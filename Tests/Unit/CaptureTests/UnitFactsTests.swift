import Glibc
import Networking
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
    ("/usr/bin/true", "", "the unit that runs it"), ("/usr/bin/docker run -p 80:80 a", "", "attach --container"),
    ("/bin/sh -c exec docker-compose up -d", "", "attach --container"),
    ("/usr/bin/podman run --cgroups=split a", "", "attach --container"),
    ("/usr/bin/nerdctl run a", "", "attach --pid $(nerdctl inspect"),
    ("/usr/bin/docker run --network host a", "", "--cgroup PATH"),
  ])
  func `a unit whose application is elsewhere names what to attach`(command: String, properties: String, advice: String) {
    #expect(obstacle(command, properties)?.contains(advice) == true)
  }

  @Test(.enabled(if: ControlGroup.mountPoint.map { access($0, W_OK) == 0 } == true, "a control group needs root"))
  func `a job that has just ended has not left its unit`() throws {
    let group = try ControlGroup("mesh-test-job-\(getpid())")
    let directory = try #require(ControlGroup.mountPoint) + group.description
    let words: [String] = ["sh", "-c", "/bin/mkdir \(directory) && echo $$ > \(directory)/cgroup.procs"]
    let arguments = words.map { strdup($0) }
    defer { for argument in arguments { free(argument) } }
    var (job, end) = (pid_t(0), siginfo_t())
    try #require(posix_spawn(&job, "/bin/sh", nil, nil, arguments + [nil], [nil]) == 0)
    defer { waitpid(job, nil, 0) }
    waitid(P_PID, id_t(job), &end, WEXITED | WNOWAIT)
    #expect(obstacle("/opt/a", "MainPID=\(job)\nControlGroup=/other")?.contains("has moved") == true)
    group.remove()
    #expect(obstacle("/opt/a", "MainPID=\(job)\nControlGroup=\(group)") == nil)
  }

  @Test func `only shares that are set go to the slice`() {
    let facts = UnitFacts(
      shown: """
        CPUWeight=idle\nStartupCPUWeight=[not set]\nIOWeight=500\nMemoryLow=0\nMemoryMin=4096\nMemoryMax=8192
        IODeviceLatencyTargetUSec=/dev/sda 25ms
        """)
    #expect(
      facts.resourceShares == ["CPUWeight=idle", "IOWeight=500", "MemoryMin=4096", "IODeviceLatencyTargetSec=/dev/sda 25ms"])
  }

  @Test func `a socket names its TCP ports and its service`() {
    let listen = ["[::]:7000 (Stream)", "/run/a.sock (Stream)", "0.0.0.0:53 (Datagram)", "127.0.0.1:7001 (Stream)"]
    let facts = UnitFacts(shown: "Id=a.socket\nTriggers=b.service\n" + listen.map { "Listen=\($0)\n" }.joined())
    #expect(facts.listeners.map(\.port) == [7000, 7001] && facts.triggeredService == "b.service")
    #expect(UnitFacts(shown: "Id=a.socket\nAccept=yes").triggeredService == "a@.service")
    #expect(UnitFacts(shown: "Id=a.timer\nTriggers=a.target").triggeredService == nil)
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
