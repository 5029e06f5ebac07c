extension Command {
  static let demo = Command(
    "demo", .run, scope: .node, traits: [.fitsEitherCluster],
    summary: "run three nodes, Bookinfo and a little traffic on this machine",
    discussion: """
      Starts n1, n2 and n3 as processes on 127.0.0.1, 127.0.0.2 and 127.0.0.3, runs Bookinfo's services behind them, and opens
      the page a few times a second. The key k kills the leader. A process that you kill is started again. Ctrl-C ends everything.
      In a folder without cluster.json, the demo writes one, and Bookinfo's configuration into bookinfo/.

      --bookinfo starts no node: it runs Bookinfo on the nodes that run on this host already. Run it on each host of a cluster.

      --tour runs a cluster of its own in a temporary folder. With --config it runs that cluster instead, and deletes its data first.
      """,
    examples: ["mesh-node demo", "mesh-node demo --port 8081", "sudo mesh-node demo --bookinfo", "mesh-node demo --tour"],
    options: [
      .flag("bookinfo", "run only Bookinfo, on the nodes that run on this host already"),
      .flag("tour", "check routing, fault injection and failover step by step, then end"),
      .flag("sites", "run Bookinfo over two sites instead, with their files in sites/"),
      .value("port", "PORT", "the port of the product page (default: that of Bookinfo's files, 8080)"),
      .value("rate", "N", "page views a second (default: \(OptionDefault.demoRate))"),
      .value(
        "restart-after", "TIME", "start killed processes again after this time (default: \(OptionDefault.demoRestart.asOption))"
      ),
      .flag("capture", "give the applications networks of their own instead of http_proxy: run --capture private"),
      .flag("fresh", "delete the data of the demo's nodes first; refused while one of them runs"),
    ], formats: []
  ) { arguments in
    let options = try DemoOptions(arguments)
    if arguments.flag("bookinfo") { return try BookinfoOnRunningNodes(arguments, options).run() }
    if arguments.flag("sites") { return try SitesDemo(arguments, options).run() }
    if arguments.flag("tour") { return try Tour.run(arguments, options) }
    let plan = try DemoPlan(file: try DemoFiles.load(arguments), gatewayPort: options.port)
    try DemoPreflight.prepare([plan], isFresh: options.isFresh)
    return try DemoSession(DemoCluster(plan: plan, options: options), options).run()
  }
}

/// The command-line options shared by every form of the demo.
struct DemoOptions {
  let programs: DemoPrograms
  let port: UInt16?
  /// Page views a second.
  let rate: Double
  let restartAfter: Duration
  /// Whether calls are captured transparently instead of going through `http_proxy`.
  let capturesCalls: Bool
  let isFresh: Bool

  init(_ arguments: Arguments) throws {
    if arguments.flag("bookinfo"), let other = ["tour", "sites", "fresh"].first(where: arguments.flag) {
      throw UsageError("--bookinfo leaves the running nodes and their data alone, so it does not go with --\(other)")
    }
    port = try arguments.port("port")
    rate = Double(try arguments.number("rate", in: 1...1000) ?? OptionDefault.demoRate)
    restartAfter = try arguments.duration("restart-after") ?? OptionDefault.demoRestart
    capturesCalls = arguments.flag("capture")
    isFresh = arguments.flag("fresh")
    programs = try DemoPrograms()
  }
}
