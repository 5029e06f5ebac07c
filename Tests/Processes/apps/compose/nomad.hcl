# By default Nomad would ask an update server, Consul, Vault and the metadata addresses of four clouds.
data_dir = "/var/lib/nomad"
disable_update_check = true
server {
  enabled = true
  bootstrap_expect = 1
}
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
client {
  enabled = true
  network_interface = "eth0"
  cpu_total_compute = 4000
  options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" }
}
plugin "docker" {
  config {
    gc { image = false }
    volumes { enabled = true }
  }
}
