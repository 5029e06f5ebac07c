import Testing

@testable import Commands

@Suite struct ArgumentsTests {
  @Test(arguments: [
    ("members", "members"), ("nodes", "members"), ("get nodes", "members"), ("--version", "version"),
    ("node drain n1", "node drain"), ("node --config c.json drain n1", "node drain"),
    ("-n shop get pods", "workload list"), ("help cluster restore", "cluster restore"),
  ])
  func `a command is found by its path or alias`(line: String, path: String) throws {
    #expect(try Arguments(line: line).command == path)
  }

  @Test(arguments: ["--namespace shop", "--namespace=shop", "-n shop", "-nshop", "-n=shop", "-n other -n shop"])
  func `the spellings of a value are alike`(option: String) throws {
    let arguments = try Arguments(line: "get gateways \(option)")
    #expect(arguments.value("namespace") == "shop")
    #expect(arguments.operands == ["gateways"])
  }

  @Test(arguments: [
    ("", false), ("--dry-run", true), ("--dry-run=true", true), ("--dry-run=server", true), ("--dry-run=client", true),
    ("--dry-run=none", false), ("--dry-run --dry-run=false", false),
  ])
  func `a flag takes the values of kubectl`(option: String, isSet: Bool) throws {
    #expect(try Arguments(line: "apply -f a.yaml \(option)").flag("dry-run") == isSet)
  }

  @Test func `the words after two dashes belong to the other program`() throws {
    let arguments = try Arguments(line: "exec -- curl --help")
    #expect(arguments.trailing == ["curl", "--help"])
    #expect(!arguments.flag("help"))
  }

  @Test func `an alias adds its options`() throws {
    #expect(try Arguments(line: "precheck").flag("pre"))
  }

  @Test(arguments: [
    ("start --rejoim", "'start' has no option --rejoim; did you mean --rejoin?"),
    ("start --rejoin=maybe", "--rejoin takes no value"),
    ("start --log", "--log needs a value: --log FILE"),
    ("start n1", "'start' takes no argument 'n1'; specify a node with --node"),
    ("version -o xml", "-o is table, json or yaml, not 'xml'"),
    ("bootstrap a --hardened", "'bootstrap' has no option --hardened; leave it out, because every cluster is hardened"),
    ("cluster harden --yes", "there is no command 'cluster harden'; leave it out, because every cluster is hardened"),
    (
      "cluster kubeconfig --record",
      "'cluster kubeconfig' has no option --record; leave it out; the cluster records every kubeconfig and every change"
    ),
    ("apply -k .", "'apply' has no option -k; render it first: kubectl kustomize FOLDER | mesh-node apply -f -"),
    ("membrs", "there is no command 'membrs'; did you mean 'members'?"),
    ("cluster drain", "there is no command 'cluster drain'; did you mean: mesh-node node drain"),
  ])
  func `a wrong line is refused with advice`(line: String, message: String) {
    #expect(refusal { try Arguments(line: line) } == message)
  }

  @Test(arguments: CommandTree.commands.filter { $0.path != $0.name && $0.name != "keep-certificate" }.map(\.name))
  func `a command without its group is answered with its path`(name: String) throws {
    let path = try #require(CommandTree.command(named: name)).path
    #expect(refusal { try Arguments(line: name) } == "there is no command '\(name)'; did you mean '\(path)'?")
  }

  @Test(arguments: [
    ("kubeconfig", "cluster kubeconfig", "--credential --config /c.json --node n1 --role viewer --id 7 --secrets"),
    ("container-runtime", "workload container-runtime", "hold /run/bundle 15"),
    ("container-runtime", "workload container-runtime", "hold -"),
    ("keep-certificate", "cert keep", "a.example --directory=/etc/tls --namespace=default --config=/c.json --node=n1"),
  ])
  func `the command lines in users' files are read`(stored: String, path: String, rest: String) throws {
    let read = try Arguments(line: "\(stored) \(rest)")
    let expected = try Arguments(line: "\(path) \(rest)")
    #expect(read.command == path && read.operands == expected.operands && read.values == expected.values)
    #expect(read.flag("credential") == expected.flag("credential"))
  }

  @Test(arguments: ["--workers 4", "--workers=4"]) func `the stored name of an option is read but not shown`(option: String)
    throws
  {
    #expect(try Arguments(line: "start \(option)").value("threads") == "4")
    #expect(!Help.command(.start, nil, isFull: true).contains("--workers"))
  }

  @Test func `a typo is never corrected to a disruptive command`() {
    #expect(refusal { try Arguments(line: "forgett") } == "there is no command 'forgett'")
  }

  @Test(arguments: [("500ms", 500), ("30s", 30_000), ("1.5h", 5_400_000), ("1h30m", 5_400_000)])
  func `a time has units`(text: String, milliseconds: Int) throws {
    #expect(try Arguments(line: "start --drain \(text)").duration("drain") == .milliseconds(milliseconds))
  }

  @Test(arguments: ["0", "257", "-1", "two"]) func `a number has bounds`(text: String) {
    let message = refusal { try Arguments(line: "start --threads \(text)").number("threads", in: 1...256) }
    #expect(message == "--threads is a number from 1 to 256, not '\(text)'")
  }
}
