import MeshObjects
import Primitives

/// Hints for commands and options that users know from kubectl, istioctl, systemctl and Consul.
enum Hints {
  /// Disruptive commands, which are never suggested as the correction of a typo.
  private static let disruptive: [Command] = [
    .stop, .leave, .forget, .drain, .delete, .detach, .withdraw, .rollback, .restore, .recoverQuorum, .reload, .rotateGossipKey,
    .rotateJoinSecret, .maintenance,
  ]

  private static let alwaysHardened: String = "leave it out, because every cluster is hardened"

  static func refusal(ofCommand word: String, under parent: ParentCommand?) -> String {
    let shown = Terminal.clean(word)
    guard let parent else { return "there is no command '\(shown)'" + (answer(toCommand: word).map { "; \($0)" } ?? "") }
    if parent.name == "cluster", word == "harden" { return "there is no command 'cluster harden'; \(alwaysHardened)" }
    let meant = CommandTree.command(named: word) ?? CommandTree.command(spelled: word)?.command
    let elsewhere = meant.map { "did you mean: mesh-node \($0.path)" }
    let choice = "expected \(alternatives(CommandTree.children(of: parent.name).map(\.lastWord)))"
    return "there is no command '\(parent.name) \(shown)'; \(elsewhere ?? choice)"
  }

  /// Suggests a command with the same meaning, or else one with a similar spelling.
  private static func answer(toCommand name: String) -> String? {
    if let answer = answer(toMeaning: name.lowercased()) { return answer }
    let known = CommandTree.commands.map(\.name) + CommandTree.parents.map(\.name) + Alias.ofCommands.map(\.spelling)
    guard let nearest = Spelling.nearest(to: name, among: known) else { return nil }
    guard nearest == name || !disruptive.contains(where: { $0.name == nearest }) else { return nil }
    return "did you mean '\(CommandTree.command(named: nearest)?.path ?? nearest)'?"
  }

  private static func answer(toMeaning name: String) -> String? {
    switch name {
    case "restart":
      "mesh-node node reload replaces a node's process and keeps its connections; for a full restart, use mesh-node stop and "
        + "mesh-node start, or systemctl restart mesh-node"
    case "upgrade", "update", "downgrade":
      "install the new package on one host after the other; without the package, replace the program and run: mesh-node node reload"
    case "leader", "raft", "quorum", "voters", "peers", "election":
      "mesh-node members shows the Raft leader and the voters, and mesh-node roles shows which node has each control role"
    case "failover", "transfer", "step-down": "to move a control role, use: mesh-node roles transfer ROLE NODE"
    case "kill", "shutdown", "down", "halt", "quit": "mesh-node stop shuts a node down; it stays a member and can start again"
    case "up", "serve", "server", "agent": "mesh-node start runs a node, and mesh-node demo runs three with an application"
    case "remove", "rm", "destroy", "force-leave":
      "read the help of delete (configuration objects), detach (applications), node leave (a running node) or node forget (a dead node)"
    case "list", "ls", "show":
      "mesh-node members, services and workload list show these, and mesh-node get lists the configuration"
    case "member", "cluster-info", "check-inject", "info", "health":
      "use mesh-node members for the cluster, and mesh-node status for one node"
    case "harden": alwaysHardened
    case "secrets": "mesh-node get secrets lists them, and mesh-node secret create makes one"
    case "diff": "use mesh-node apply --dry-run -f FILE, which exits with 0 even if it finds differences"
    case "undo", "revert": "mesh-node history lists the revisions to which you can roll back"
    case "canary", "release", "deploy": "mesh-node rollout releases a new version, and mesh-node run starts an application"
    case "logs", "log":
      "an application writes to where 'mesh-node run' was started, and a node to standard error (journalctl -u mesh-node); "
        + "mesh-node tap shows requests"
    case "proxy-status", "ps":
      "mesh-node members shows which revision each node serves, and mesh-node status shows one node and its xDS clients"
    case "replace", "patch", "set", "label", "annotate": "use mesh-node apply -f FILE, or mesh-node edit KIND NAME"
    case "wait": "use: mesh-node apply --wait -f FILE"
    case "cp", "debug", "port-forward": "applications are ordinary programs on their host, so use the tools of that host"
    case "stat", "stats", "viz", "metrics": "use mesh-node top, or mesh-node top edges to see who calls whom"
    case "scale", "autoscale": "start each instance with mesh-node run, on as many hosts as you like"
    case "cordon", "uncordon", "taint": "use mesh-node node drain NODE and mesh-node node undrain NODE"
    case "api-resources", "api-versions": "mesh-node get all -A shows the objects that exist"
    case "install", "manifest", "operator", "kube-inject", "tag", "waypoint":
      "there is no control plane to install: set a host up with mesh-node bootstrap or join, or run mesh-node start"
    case "uninstall": "see mesh-node node leave --help, and then remove the package"
    case "experimental", "x", "ztunnel-config", "zc", "admin", "authz", "authn":
      "see mesh-node status, config, describe and explain"
    default: nil
    }
  }

  /// Returns a hint for an option that mesh-node does not have.
  static func answer(toOption name: String) -> String? {
    switch name {
    case "kustomize", "k": "render it first: kubectl kustomize FOLDER | mesh-node apply -f -"
    case "context", "kubeconfig", "cluster", "server": "specify the cluster file with --config, and a node with --node"
    case "jsonpath", "template", "go-template", "custom-columns", "field-selector", "sort-by":
      "take what you need from -o json"
    case "hardened": alwaysHardened
    case "record": "leave it out; the cluster records every kubeconfig and every change"
    case "detailed-exit-code": "leave it out; rollout --wait always exits with 4 if the release has no verdict"
    default: nil
    }
  }

  /// Refuses any of the comma-separated kinds that has a command of its own.
  static func check(kinds: String) throws(UsageError) {
    for word in kinds.split(separator: ",") where ObjectKind(named: String(word)) == nil {
      if let command = Alias.command(listing: String(word)) {
        throw UsageError("'\(word)' is not a kind of configuration object; these are listed by: mesh-node \(command.path)")
      }
    }
  }
}
