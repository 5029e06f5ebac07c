import Primitives
import Simulation

/// Prints what a cluster of that size costs by this machine's costs: `simulate costs NODES [CORES] [ITEM=MICROSECONDS ...]`.
/// All nodes share the cores; without any, each has its own.
enum Costs {
  static func report(_ size: Int, cores: Int?, overrides: [String]) throws {
    var table: CostTable = CostTable()
    var origins: [CostTable.Item: String] = [:]
    for (item, cost) in try CostMeter().measure() { (table[item], origins[item]) = (cost, "measured") }
    for word in overrides {
      let parts: [Substring] = word.split(separator: "=")
      guard parts.count == 2, let item = CostTable.Item(rawValue: String(parts[0])), let number = Double(parts[1]),
        (0...1e7).contains(number)
      else { return say("'\(word)' is not ITEM=MICROSECONDS; the items are \(CostTable.Item.allCases.map(\.rawValue))") }
      (table[item], origins[item]) = (.microseconds(number), "given")
    }
    for item in CostTable.Item.allCases { say("  \(item.rawValue): \(text(table[item])), \(origins[item] ?? "assumed")") }

    say("\(size) nodes on \(cores.map { "\($0) cores" } ?? "a core each")")
    var run: CostRun = try CostRun(size: size, cores: cores, costs: table)
    if size <= CostRun.formedByJoinsMax {
      tell("they join, eight at a time", run.form())
      tell("three workloads each", run.populate())
    } else {
      try run.beginFormed()
    }
    let rest: (followerCPU: Duration, links: Int) = run.rest()
    say("  a follower at rest: \(text(rest.followerCPU)) a second, at most \(rest.links) links")
    tell("top, with links to open", run.top())
    tell("top again, or the dashboard", run.top())
    tell("apply --wait", run.applyAndWait())
    tell("a new workload", run.addWorkload())
    tell("a join", run.join())
    tell("a death", run.death())
  }

  private static func tell(_ step: String, _ figures: CostRun.Figures) {
    say(
      "  \(step): \(figures.time.map { "after \(text($0))" } ?? "NOT DONE"); CPU of all \(text(figures.allCPU)), "
        + "of a follower \(text(figures.followerCPU)); \(figures.entriesWritten) entries written, \(figures.falseDeaths) false deaths"
    )
  }

  private static func text(_ time: Duration) -> String {
    let (number, unit): (Double, String) =
      time >= .seconds(1)
      ? (time.inSeconds, "s") : time >= .milliseconds(1) ? (time.inSeconds * 1e3, "ms") : (time.inSeconds * 1e6, "µs")
    return "\((number * 10).rounded() / 10) \(unit)"
  }
}
