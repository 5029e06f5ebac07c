// Preloaded, it keeps every sync of one process from returning while the file exists that $STALLED_DISK names.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int stalled(long call, int file) {
  const char *path = getenv("STALLED_DISK");
  while (path && access(path, F_OK) == 0) usleep(50000);
  return (int)syscall(call, file);
}

int fsync(int file) { return stalled(SYS_fsync, file); }
int fdatasync(int file) { return stalled(SYS_fdatasync, file); }
