// Preloaded, it gives every sync of one process the fault that the symbolic link $DISK_FAULT names: "stall", "fail", or a delay in ms.
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int faulty(long call, int file) {
  for (;;) {
    char fault[16] = {0};
    if (readlink(getenv("DISK_FAULT"), fault, sizeof fault - 1) <= 0) break;
    if (strcmp(fault, "fail") == 0) {
      errno = EIO;
      return -1;
    }
    int delay = atoi(fault);
    usleep(1000 * (delay ? delay : 50));
    if (delay) break;
  }
  return (int)syscall(call, file);
}

int fsync(int file) { return faulty(SYS_fsync, file); }
int fdatasync(int file) { return faulty(SYS_fdatasync, file); }
