import FoundationEssentials
import Networking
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

  @Test func `a host port that the engine chose for one address family is not claimed in the other`() throws {
    let container = try container(
      """
      "NetworkSettings": {"Ports": {
        "80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "32769"}, {"HostIp": "::", "HostPort": "32768"}],
        "81/tcp": [{"HostIp": "0.0.0.0", "HostPort": "32770"}, {"HostIp": "::", "HostPort": "32769"}],
        "82/tcp": [{"HostIp": "::", "HostPort": "8082"}]}}
      """)
    #expect(container.published(at: try #require(IPAddress("192.0.2.1"))) == [32769: 80, 32770: 81, 8082: 82])
    #expect(container.published(at: try #require(IPAddress("2001:db8::1"))) == [32768: 80, 32769: 81, 8082: 82])
  }

  @Test func `publishing all ports covers the exposed ones that have no binding yet`() throws {
    let container = try container(
      """
      "Config": {"ExposedPorts": {"80/tcp": {}, "81/tcp": {}}},
      "HostConfig": {"PublishAllPorts": true, "PortBindings": {"81/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8081"}]}}
      """)
    #expect(container.publishedPorts(besidesOn: \.isLoopback) == [80])
  }

  @Test(arguments: [("created", [80, 81, 82]), ("running", [82]), ("paused", [82])] as [(String, Set<UInt16>)])
  func `once a container runs, only the bindings that the engine made count as published`(status: String, ports: Set<UInt16>)
    throws
  {
    let text = """
      {"State": {"Pid": 7, "Status": "\(status)"},
       "HostConfig": {"PortBindings": {
         "80/tcp": [{"HostIp": "", "HostPort": "80"}], "81/tcp": [{"HostIp": "", "HostPort": "81"}], "82/tcp": [{"HostPort": "82"}]}},
       "NetworkSettings": {"Ports": {
         "80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "80"}], "81/tcp": null, "82/tcp": [{"HostIp": "0.0.0.0", "HostPort": "82"}]}}}
      """
    let container = EngineContainer(name: "a", try JSONDecoder().decode(EngineContainer.Details.self, from: Data(text.utf8)))
    #expect(container.publishedPorts(besidesOn: \.isLoopback) == ports && container.ports == [80, 81, 82])
  }

  private func container(_ fields: String, labels: [String: String] = [:]) throws -> EngineContainer {
    let details = try JSONDecoder().decode(EngineContainer.Details.self, from: Data(#"{"State": {"Pid": 7}, \#(fields)}"#.utf8))
    return EngineContainer(name: "a", labels: labels, details)
  }

  @Test func `a project and several labels are read back from the name of their unit`() throws {
    for selector in [try ContainerSelector(project: "my_shop"), try ContainerSelector(labels: ["b=2c", "a/=compose", "c="])] {
      #expect(try ContainerSelector(instance: selector.instance) == selector)
    }
  }

  @Test func `the arguments of a unit are read back as they were written`() {
    let words = ["--label=a=it's \"x\"", #"--cgroup=a\x2db.slice"#, "$HOME `id`", "", "\\"]
    #expect(OptionsFile.arguments(ofLine: OptionsFile.line("OPTIONS", words)) == words)
  }

  @Test func `a service has the ports that Compose declares, and a one-off container has none`() throws {
    let exposed = #""Config": {"ExposedPorts": {"6379": {}, "8000-8001/tcp": {}, "9/udp": {}, "5-1": {}}}"#
    var (project, labels) = (ComposeProject(portsMax: 64), [ComposeLabel.service: "My_API", "version": "9.3 beta"])
    project.furtherPorts = ["My_API": [8000, 9000]]
    #expect(
      project.arguments(for: try container(exposed, labels: labels)) == [
        "--service=my-api", "--service-account=my-api", "--version=v1", "--port=tcp-6379=6379", "--port=port-8000=8000",
        "--port=port-8001=8001", "--port=port-9000=9000",
      ])
    labels[ComposeLabel.ports] = "grpc=9090, 80"
    #expect(project.ports(of: try container(exposed, labels: labels)) == ["grpc=9090", "80"])
    labels[ComposeLabel.oneOff] = "True"
    #expect(project.ports(of: try container(exposed, labels: labels)).isEmpty)
  }

  @Test(arguments: [("1", false), ("3", true), ("9", true), ("15", true)])
  func `only a signal that ends a container takes it out of service`(signal: String, stops: Bool) throws {
    let line = #"{"Action": "kill", "timeNano": 5000000, "Actor": {"Attributes": {"name": "a", "signal": "\#(signal)"}}}"#
    let event = try JSONDecoder().decode(EngineEvent.self, from: Data(line.utf8))
    let nginx = try container(#""Config": {"StopSignal": "SIGQUIT"}"#)
    #expect(event.stops(nginx, knownSince: 4) == stops && !event.stops(nginx, knownSince: 6))
  }

  @Test(arguments: ["", "\u{FEFF}"])
  func `the runtime comes and goes without a change to Docker's other settings`(mark: String) throws {
    let own = #"{"dns": ["a\"b"], "mtu": 1400, "runtimes": {"kata": {"path": "/k"}}, "x": {}}"#
    var file = try DockerDaemonFile(Array("\(mark)\(own)\r\n".utf8))
    try file.install("/run\"c")
    file = try DockerDaemonFile(Array(file.text.utf8))
    #expect(file.text.contains(#""default-runtime": "mesh""#))
    file.remove(isInUse: false)
    #expect(file.text == (try DockerDaemonFile(Array((#"{"default-runtime": "runc", "# + own.dropFirst()).utf8)).text))
    var other = try DockerDaemonFile(Array(#"{"default-runtime": "nvidia"}"#.utf8))
    #expect(throws: CaptureError.self) { try other.install("/a") }
  }

  @Test func `the alias of a link is no name`() throws {
    let text = #"{"Id": "0a", "Names": ["/web/db", "/postgres"], "Labels": null}"#
    #expect(try JSONDecoder().decode(EngineContainer.Summary.self, from: Data(text.utf8)).name == "postgres")
  }

  @Test func `podman's spec gives the ports that its API gives later`() throws {
    let text = """
      {"name": "x", "labels": {"a": "b"}, "netns": {"nsmode": "pod"}, "expose": {"90": "udp,tcp", "91": "udp"}, "portmappings": [
        {"host_ip": "", "container_port": 65535, "host_port": 7000, "range": 2, "protocol": "tcp"},
        {"container_port": 53, "host_port": 53, "protocol": "udp"}, {"host_ip": "127.0.0.1", "container_port": 81, "host_port": 8098}]}
      """
    let container = try JSONDecoder().decode(PodmanSpec.self, from: Data(text.utf8)).container(starting: 7)
    #expect(container.ports == [81, 65535, 90] && container.published == [7000: 65535])
    #expect(container.publishedPorts { _ in false } == [81, 65535])
    #expect(container.publishedPorts(besidesOn: \.isLoopback) == [65535])
    #expect(container.condition == .starting && ComposeProject(portsMax: 64).reasonToSkip(container) != nil)
  }

  @Test func `a task of Nomad keeps its label from one allocation to the next`() {
    var variables = [
      "NOMAD_JOB_ID": "shop/periodic-17", "NOMAD_JOB_PARENT_ID": "shop", "NOMAD_GROUP_NAME": "api", "NOMAD_TASK_NAME": "api",
    ]
    #expect(NomadTask.adding(to: [:]) { variables[$0] }.isEmpty)
    let own = ["com.hashicorp.nomad.alloc_id": "1"]
    #expect(NomadTask.adding(to: own) { variables[$0] }[NomadTask.label] == "default/shop/api/api")
    #expect(NomadTask.serviceName(of: "default/shop/api/api") == "shop-api")
    variables["NOMAD_TASK_NAME"] = nil
    #expect(NomadTask.adding(to: own) { variables[$0] } == own)
  }
}
