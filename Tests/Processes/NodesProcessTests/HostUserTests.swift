import Glibc
import Nodes
import TestSupport
import Testing

extension ProcessTests {
  /// Who may use a node, and with which rights applications run. Only root can try other users.
  @Suite(.enabled(if: getuid() == 0, "needs root")) struct HostUsers {
    /// A cluster whose file everybody may read, as in /etc.
    private func publicCluster(settings: String = "") throws -> TestCluster {
      let cluster = try TestCluster(nodes: 1, settings: settings)
      chmod(cluster.directory, 0o755)
      chmod(cluster.clusterFile, 0o644)
      try cluster.initialize()
      try cluster.startAll()
      return cluster
    }

    /// `mesh-node run` of a service `web` as the user `nobody`, in the group `nogroup`.
    private func runAsNobody(_ cluster: TestCluster, _ options: [String] = [], log: String) throws -> RunningProcess {
      try RunningProcess(
        [
          "/usr/bin/setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", Programs.meshNode, "run", "--config",
          cluster.clusterFile, "--node", "n1", "--service", "web", "--port", "9080",
        ] + options + ["--", "/bin/sleep", "1000"], log: log)
    }

    @Test func whoMayNotUseTheAdminSocketIsToldWhatToDo() throws {
      let cluster = try publicCluster()
      let log = cluster.logPath("run")
      let run = try runAsNobody(cluster, log: log)
      #expect(try run.ended() == 1)
      let said = text(of: log)
      #expect(
        said.contains("nobody may not use the admin socket of node n1")
          && said.contains("mesh-node workload grant-user nobody"),
        "\(said)")
    }

    @Test func aViewerReachesTheNodeAfterInit() throws {
      let cluster = try publicCluster(settings: #""viewerGroup": "nogroup","#)
      let members = try RunningProcess(
        [
          "/usr/bin/setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", Programs.meshNode, "members",
          "--config", cluster.clusterFile, "--node", "n1",
        ], log: cluster.logPath("members"))
      #expect(try members.ended() == 0, "\(text(of: cluster.logPath("members")))")
    }

    @Test func aGroupThatMayUseTheAdminSocketRunsItsApplicationsWithItsOwnRights() throws {
      let cluster = try publicCluster(settings: #""adminGroup": "nogroup","#)
      chmod("\(cluster.directory)/.mesh", 0o711)
      let log = cluster.logPath("run")
      // Healthy only where the command that asks does not have the node's rights.
      let check = ["/bin/sh", "-c", #"test "$(id -un)" = nobody"#]
      let run = try runAsNobody(cluster, check.flatMap { ["--health-exec", $0] }, log: log)
      try eventually("web to be healthy") { text(of: log).contains("web-v1 on n1: healthy") }
      #expect(!text(of: log).contains("warning"))
      run.signal(SIGTERM)
      #expect(try run.ended() == 0)
      // The keys stay closed to the group.
      let keys = try RunningProcess(
        [
          "/usr/bin/setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", "/bin/ls",
          cluster.dataDirectory("n1"),
        ],
        log: "/dev/null")
      #expect(try keys.ended() != 0)
    }

    @Test func anApplicationOfRootRunsAsTheUserThatIsNamed() throws {
      let cluster = try publicCluster()
      let application = [
        "/bin/sh", "-c", #"echo "I am $(id -un) in $(id -Gn), at home in $HOME, process $$."; exec sleep 1000"#,
      ]
      try cluster.launch("web", on: "n1", port: 9080, options: ["--user", "nobody"], command: application)
      try eventually("the application to speak") { cluster.log("web-v1@n1").contains("I am nobody in nogroup, at home in /") }
      #expect(!cluster.log("web-v1@n1").contains("warning: "))
      try cluster.launch("plain", on: "n1", port: 9081, command: application)
      try eventually("the other one to speak") { cluster.log("plain-v1@n1").contains("I am root") }
      #expect(cluster.log("plain-v1@n1").contains("warning: /bin/sh runs as root and can read the keys"))
      // It ends with whoever started it, other rights or not.
      let pid = try #require(cluster.log("web-v1@n1").firstMatch(of: /process (\d+)\./).flatMap { pid_t($0.output.1) })
      try cluster.end("web-v1@n1")
      try eventually("the application to end") { kill(pid, 0) != 0 }
      let numbers = ["/bin/sh", "-c", #"echo "I am $(id -u) in $(id -G)."; exec sleep 1000"#]
      try cluster.launch("number", on: "n1", port: 9082, options: ["--user", "54321"], command: numbers)
      try eventually("a user without a name to speak") { cluster.log("number-v1@n1").contains("I am 54321 in 54321.") }
      let unknown = try cluster.command(
        ["run", "--service", "web", "--port", "9080", "--user", "no-such-user", "--", "/bin/true"], node: "n1")
      #expect(unknown.status == 1 && unknown.errors.contains("this host has no user 'no-such-user'"))
    }
  }
}
