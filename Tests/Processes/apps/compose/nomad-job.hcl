variable "version" { default = "1" }

job "books" {
  group "api" {
    count = 2
    update { min_healthy_time = "1s" }
    network {
      port "http" { to = 8000 }
    }
    task "api" {
      driver = "docker"
      kill_signal = "SIGINT"
      env { VERSION = var.version }
      config {
        image = "base:local"
        command = "python3"
        args = ["/app/caller.py"]
        volumes = ["/usr:/usr:ro", "/opt/compose:/app:ro"]
        ports = ["http"]
      }
    }
  }
}
