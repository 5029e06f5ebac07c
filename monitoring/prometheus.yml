# Scrapes every node of the mesh: any of them names all, now and later. On a host without a node, replace 127.0.0.1.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: mesh-node
    # Metrics of applications keep their own app label.
    honor_labels: true
    http_sd_configs: [{url: "http://127.0.0.1:15020/targets"}]
