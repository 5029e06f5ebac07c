// Preloaded into a parent: a child that it kills seems to need another second to end, as on a busy machine.
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/times.h>
#include <sys/wait.h>
#include <unistd.h>

static pid_t victim;
static clock_t end;

int kill(pid_t target, int signal) {
  if (signal == SIGKILL && abs(target) != victim) {
    victim = abs(target);
    end = times(NULL) + sysconf(_SC_CLK_TCK);
  }
  return syscall(SYS_kill, target, signal);
}

pid_t waitpid(pid_t child, int *status, int options) {
  return child == victim && options & WNOHANG && times(NULL) < end ? 0 : wait4(child, status, options, NULL);
}
