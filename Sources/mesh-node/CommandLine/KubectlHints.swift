import MeshObjects

/// Words of kubectl and istioctl that mesh-node says otherwise, and what leads on from there.
enum KubectlHints {
  /// For a command that mesh-node does not have.
  static func answer(toCommand name: String) -> String? {
    switch name {
    case "logs": "an application writes to where 'mesh-node run' was started, and each node to its access log"
    case "proxy-status", "ps":
      "mesh-node members shows which revision each node serves, mesh-node status one node and its xDS clients"
    case "proxy-config", "pc": "that is: mesh-node config listeners|routes|clusters|endpoints"
    case "create", "replace", "patch", "set", "label", "annotate":
      "that is: mesh-node apply -f FILE, or mesh-node edit KIND NAME"
    case "diff": "that is: mesh-node apply --dry-run -f FILE"
    case "validate", "lint": "that is: mesh-node analyze -f FILE"
    case "wait": "that is: mesh-node apply --wait -f FILE"
    case "exec", "cp", "debug", "port-forward": "applications are programs of their host: use them there"
    case "stat", "viz": "that is: mesh-node top, and mesh-node edges for who calls whom"
    case "scale", "autoscale", "expose": "instances are started by mesh-node run, on as many hosts as you like"
    case "cordon", "uncordon", "taint": "that is: mesh-node drain NODE and mesh-node undrain NODE"
    case "precheck": "that is: mesh-node check --pre"
    case "cluster-info", "check-inject": "that is: mesh-node members and mesh-node status"
    case "api-resources", "api-versions": "mesh-node get all -A shows the objects that are there"
    case "events": "that is: mesh-node history"
    case "install", "uninstall", "upgrade", "manifest", "operator", "kube-inject", "tag", "waypoint":
      "there is nothing to install: a node is started by mesh-node start"
    case "bug-report": "that is: mesh-node diagnose"
    case "experimental", "x", "ztunnel-config", "zc", "admin", "authz", "authn":
      "see mesh-node status, config, describe and explain"
    default: nil
    }
  }

  /// For a kind of objects that mesh-node shows by a command of its own.
  static func answer(toKind word: String) -> String? {
    switch word.lowercased() {
    case "pods", "pod", "po", "deployments", "deployment", "deploy", "replicasets", "replicaset", "rs", "statefulsets",
      "statefulset", "sts", "daemonsets", "daemonset", "ds", "jobs", "job", "workloads", "workload":
      "workloads are shown by: mesh-node services"
    case "nodes", "node", "no", "members": "nodes are shown by: mesh-node members"
    case "events", "event", "ev": "changes are shown by: mesh-node history"
    case "roles", "role", "leases", "lease": "control roles are shown by: mesh-node roles"
    case "certificates", "certificate", "csr": "certificates are shown by: mesh-node certificates"
    default: nil
    }
  }

  /// For an option that mesh-node does not have.
  static func answer(toOption name: String) -> String? {
    switch name {
    case "kustomize", "k": "render it first: kubectl kustomize FOLDER | mesh-node apply -f -"
    case "context", "kubeconfig", "cluster", "server": "the cluster file is named with --config, a node with --node"
    case "jsonpath", "template", "go-template", "custom-columns", "field-selector", "sort-by":
      "take what you need from -o json"
    default: nil
    }
  }

  /// Refuses kinds, with commas between, that have a command of their own.
  static func check(kinds: String) throws(UsageError) {
    for word in kinds.split(separator: ",") where ObjectKind(named: String(word)) == nil {
      if let answer = answer(toKind: String(word)) { throw UsageError("'\(word)' are no configuration objects; \(answer)") }
    }
  }
}
