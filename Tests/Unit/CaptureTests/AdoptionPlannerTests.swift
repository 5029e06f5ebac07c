import Networking
import Testing

@testable import Capture

private typealias Program = HostSurvey.Program

private func unit(_ id: String, _ listeners: String..., change: (inout Program) -> Void = { _ in }) throws -> Program {
  var program = Program(id.split(separator: ".").last.flatMap { Program.Kind(rawValue: String($0)) } ?? .container, id)
  program.listeners = try listeners.map { try SocketAddress(parsing: $0) }
  change(&program)
  return program
}

/// On the host h2, 192.0.2.12, in a mesh with 192.0.2.11.
private func adopt(
  _ programs: Program..., site: [String: String] = [:], wish: (inout AdoptionOptions) -> Void = { _ in },
  change: (inout HostSurvey) -> Void = { _ in }
) throws -> AdoptionPlan {
  var survey = HostSurvey(hostname: "h2.shop.lan", node: "h2", nodeAddress: .v4(0xC000_020C))
  survey.meshAddresses = [.v4(0xC000_020B), survey.nodeAddress]
  survey.programs = programs
  change(&survey)
  var wishes = AdoptionOptions()
  wish(&wishes)
  return try AdoptionPlanner(survey, wishes) { site[$0].flatMap { IPAddress($0) }.map { [$0] } ?? [] }.plan()
}

extension AdoptionPlan {
  /// Without the options that all commands have.
  fileprivate var commands: [String] {
    steps.map {
      $0.arguments.dropFirst().joined(separator: " ").replacing("--service \($0.service)", with: "as \($0.service)")
        .replacing(" --now", with: "")
    }
  }

  fileprivate func warns(_ words: String) -> Bool { (warnings + steps.flatMap(\.warnings)).contains { $0.contains(words) } }
}

@Suite struct AdoptionPlannerTests {
  @Test func `a command names the account where attach would ask for it`() throws {
    #expect(
      try adopt(unit("cron.service"), wish: { $0.namesAccounts = true }).commands == ["cron as cron --service-account cron"])
  }

  @Test func `no probe goes to a proxy, or to a port that is known not to speak HTTP`() throws {
    let plan = try adopt(
      unit("haproxy.service", "0.0.0.0:80"), unit("tomcat10.service", "[::]:8080", "[::]:8009", "[::]:8443"),
      unit("mariadb.service", "0.0.0.0:3307"))
    #expect(plan.steps.flatMap(\.possibleHTTPPorts).map(\.description) == ["192.0.2.12:8080"])
  }

  @Test func `packaged servers get names, ports and protocols, and come before their callers`() throws {
    let plan = try adopt(
      unit("nginx.service", "0.0.0.0:80", "[::]:80", "0.0.0.0:443"), unit("php8.2-fpm.service"), unit("cron.service"),
      unit("postgresql@15-main.service", "0.0.0.0:5433"), unit("tomcat10.service", "[::]:8080"),
      unit("rabbitmq-server.service", "[::]:5672", "0.0.0.0:15672", "0.0.0.0:25672"))
    #expect(
      plan.commands == [
        "postgresql@15-main as postgresql --port 5433 --protocol tcp",
        "rabbitmq-server as rabbitmq --port 5672 --port http-15672=15672 --port 25672 --protocol tcp",
        "tomcat10 as tomcat --port 8080", "nginx as nginx --port 80 --port tls-443=443", "cron as cron",
        "php8.2-fpm as php-fpm",
      ])
    #expect(plan.steps[0].arguments.last == "--now" && plan.warns("browsers at port 80, 443"))
    #expect(plan.warnings.count { $0.contains("idleTimeout") } == 1)
  }

  @Test func `the host's own units and idle ones are left, unless they are named`() throws {
    let (ssh, idle) = (try unit("ssh.service", "0.0.0.0:22"), try unit("smartd.service"))
    let plan = try adopt(
      ssh, idle, unit("dbus.service"), unit("mesh-node.service", "0.0.0.0:15008"), unit("apt-daily.timer"),
      unit("web.service", "0.0.0.0:80") { $0.isAttached = true }, unit("box.service") { $0.obstacle = "starts a container" })
    #expect(
      plan.steps.isEmpty && plan.skipped.map(\.program) == ["box.service", "smartd.service", "ssh.service", "web.service"])
    #expect(try adopt(ssh, idle, wish: { $0.only = ["smartd"] }).commands == ["smartd as smartd"])
    #expect(try adopt(unit("cron.service"), wish: { $0.except = ["cron"] }).steps.isEmpty)
  }

  @Test func `a program without a port is adopted where it may make calls`() throws {
    let server = try SocketAddress(parsing: "192.0.2.11:5432")
    let plan = try adopt(unit("worker.service") { $0.isLocal = true }, unit("telegraf.service") { $0.servers = [server] })
    #expect(plan.commands == ["telegraf as telegraf", "worker as worker"])
  }

  @Test func `a port on loopback is not offered to other hosts`() throws {
    let plan = try adopt(
      unit("redis-server.service", "127.0.0.1:6379", "[::1]:6379"), unit("gunicorn.service", "127.0.0.1:8000"))
    #expect(plan.commands == ["gunicorn as gunicorn"] && plan.warns("8000 is on loopback"))
    #expect(plan.skipped.map(\.program) == ["redis-server.service"])
  }

  @Test func `only UDP ports are said to stay open`() throws {
    let plan = try adopt(
      unit("a.service", "10.0.0.2:7000", "10.0.0.2:7001", "10.0.1.2:7002", "0.0.0.0:41234") {
        $0.datagramPorts = [8125, 40_000]
      },
      unit("b.service", "0.0.0.0:40000"))
    #expect(plan.commands == ["a as a --port 7000 --port 7001 --address 10.0.0.2", "b as b --port 40000"])
    #expect(!plan.warns("7002") && !plan.warns("41234") && plan.warns("UDP port 8125 stays"))
  }

  @Test func `Patroni gets names for its primary and its replicas`() throws {
    let patroni = try unit("patroni@15-main.service", "0.0.0.0:5432", "192.0.2.12:8008")
    let plan = try adopt(patroni)
    #expect(
      plan.commands == [
        "patroni@15-main as pg --port 5432 --port 8008 --protocol tcp --health-port 8008 --service-check db=8008/primary "
          + "--service-check db-replicas=8008/replica --end-connections"
      ])
    #expect(plan.warns("postgresql.md"))
    #expect(try adopt(patroni, site: ["db": "192.0.2.99"]).commands[0].contains(" pg-primary=8008/primary"))
    #expect(try adopt(patroni, wish: { $0.names = ["patroni@15-main": "db"] }).commands[0].contains(" db-primary=8008/primary"))
    #expect(try adopt(unit("patroni.service", "0.0.0.0:5432", "127.0.0.1:8008")).warns("no port of Patroni's API"))
  }

  @Test func `a socket or timer stands for its service`() throws {
    let plan = try adopt(
      unit("invoice.socket", "[::]:7000") { $0.starts = "invoice.service" },
      unit("invoice.service", "[::]:7000") { $0.clients = [.loopback] },
      unit("stock.socket", "[::]:7001") { $0.starts = "stock@.service" }, unit("stock@3.service") { $0.isLocal = true },
      unit("report.timer") { ($0.starts, $0.isLocal) = ("report.service", true) },
      unit("api.socket") { ($0.starts, $0.isLocal) = ("api.service", true) }, unit("api.service", "0.0.0.0:9000"))
    #expect(
      plan.commands == [
        "api as api --port 9000", "invoice.socket as invoice --port 7000", "stock.socket as stock --port 7001",
        "report.timer as report",
      ])
    #expect(plan.steps[1].warnings == ["its restart ends open connections of clients: 1"])
  }

  @Test func `no name is taken that leads elsewhere today`() throws {
    let app = try unit("app.service", "0.0.0.0:8000")
    #expect(try adopt(app, site: ["app": "192.0.2.12"]).commands == ["app as app --port 8000"])
    let other = try adopt(app, site: ["app": "192.0.2.11"])
    #expect(other.commands == ["app as app-h2 --port 8000"] && other.warns("--name app=app"))
    let wished = try adopt(app, site: ["app": "192.0.2.11"], wish: { $0.names = ["app": "app"] })
    #expect(wished.commands == ["app as app --port 8000"] && wished.warns("come to this service instead"))
    #expect(try adopt(unit("h2.service", "0.0.0.0:8000")).commands == ["h2 as h2-service --port 8000"])
  }

  @Test func `every program of a host has an account of its own`() throws {
    let plan = try adopt(
      unit("db@a.service", "0.0.0.0:1"), unit("db@b.service", "0.0.0.0:2"), unit("web.service", "0.0.0.0:3"),
      unit("api.service", "0.0.0.0:4"),
      change: {
        $0.nameHolders = [.init("web", in: "default", on: "h2"), .init("api", in: "default", on: "h1", isServer: false)]
      })
    #expect(plan.steps.map(\.service) == ["api", "db-a", "db-b", "web-2"] && plan.warns("with api of h1"))
  }

  @Test(arguments: ["h1", nil]) func `the name of another service is taken only on request`(node: String?) throws {
    let db = try unit("db.service", "0.0.0.0:5000")
    let taken: (inout HostSurvey) -> Void = { $0.nameHolders = [.init("db", in: "default", on: node)] }
    let plan = try adopt(db, change: taken)
    #expect(plan.steps.isEmpty && plan.skipped.map { $0.reason.contains("--name db=db") } == [true])
    #expect(try adopt(db, wish: { $0.names = ["db": "db"] }, change: taken).steps.map(\.service) == ["db"])
    #expect(try adopt(db, change: { $0.nameHolders = [.init("db", in: "shop", on: node)] }).steps.map(\.service) == ["db"])
  }

  @Test func `a container keeps the name by which its neighbours call it`() throws {
    let plan = try adopt(
      unit("shop_db_1", "0.0.0.0:5432") { $0.alias = "db" },
      unit("images", "[::]:80", "127.0.0.11:40001") { $0.publishedPorts = [80, 40001] })
    #expect(
      plan.commands
        == ["--container shop_db_1 as db --port 5432 --protocol tcp", "--container images as images --port 80"])
    #expect(plan.warns("5432 is not published") && !plan.warns("80 is not published"))
    #expect(plan.warns("port 40001 is on loopback") && plan.warns("port 80 counts as open to other hosts"))
  }

  @Test func `a Compose project is attached as a whole, and never joined with another host's unasked`() throws {
    func member(_ project: String, _ service: String, _ number: Int = 1) throws -> Program {
      try unit("\(project)-\(service)-\(number)", "0.0.0.0:8000") { ($0.project, $0.alias) = (project, service) }
    }
    let (first, second, db, other) = (
      try member("shop", "api"), try member("shop", "api", 2), try member("shop", "db"), try member("blog", "db")
    )
    #expect(
      try adopt(first, second, db, other).steps.map(\.arguments)
        == ["blog", "shop"].map { ["attach", "--compose", $0] })
    let part = try adopt(first, db, other, wish: { $0.except = ["shop-db-1", "blog"] })
    #expect(
      part.steps.map(\.arguments) == [["attach", "--compose", "shop", "--except", "db"]])
    let twice = try adopt(first, db, change: { $0.nameHolders = [.init("db", in: "shop", on: "h1")] })
    #expect(twice.steps.isEmpty && twice.skipped.allSatisfy { $0.reason.contains("--join") })
  }

  @Test func `restarts and guards that break calls are named`() throws {
    let lines = [
      "0: 00000000:18EB 00000000:0000 0A", "1: 0C0200C0:18EB 0B0200C0:9000 01", "2: 0C0200C0:18EB 326433C6:9000 01",
      "3: 0C0200C0:9001 0B0200C0:18EB 01",
    ]
    let cache = try unit("redis-server.service") { program in
      program.add(tcp: lines.compactMap { KernelSocket(Array($0.utf8)[...]) }, udp: [])
      program.dependents = ["worker.service"]
    }
    #expect(cache.servers.map(\.description) == ["192.0.2.11:6379"])
    let plan = try adopt(cache, change: { $0.guards = ["peerauthentication/default"] })
    for words in [
      "clients: 2", "only in memory", "restarts worker.service", "mesh: 198.51.100.50", "peerauthentication/default",
    ] {
      #expect(plan.warns(words), "\(words)")
    }
  }

  @Test func `wishes that cannot be met are refused`() throws {
    let (web, api) = (try unit("web.service", "0.0.0.0:80"), try unit("api.service", "0.0.0.0:81"))
    let wishes: [(words: String, wish: (inout AdoptionOptions) -> Void)] = [
      ("did you mean 'web'", { $0.except = ["wep"] }), ("no name of a service", { $0.names = ["web": "My.Web"] }),
      ("both be 'a'", { $0.names = ["web": "a", "api": "a"] }),
    ]
    for (words, wish) in wishes {
      let error = #expect(throws: CaptureError.self) { try adopt(web, api, wish: wish) }
      #expect(error?.description.contains(words) == true)
    }
  }
}
