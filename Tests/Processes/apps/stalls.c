// Preloaded into a node. While the file $STALLED holds a text, event loops whose thread has it in its name stand still, and so does
// the use of files that have it in their path.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

// The file is a symbolic link, which is read without a descriptor.
static void hold(const char *name) {
  for (;;) {
    char text[256] = {0};
    if (readlink(getenv("STALLED"), text, sizeof text - 1) <= 0 || !strstr(name, text)) return;
    usleep(50000);
  }
}

static int held(int file) {
  char link[32], path[512] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  if (readlink(link, path, sizeof path - 1) > 0) hold(path);
  return file;
}

ssize_t read(int file, void *bytes, size_t count) { return REAL(read)(held(file), bytes, count); }
ssize_t write(int file, const void *bytes, size_t count) { return REAL(write)(held(file), bytes, count); }
ssize_t pwrite(int file, const void *bytes, size_t count, off_t at) { return REAL(pwrite)(held(file), bytes, count, at); }
int fstat(int file, struct stat *status) { return REAL(fstat)(held(file), status); }

int statvfs(const char *path, struct statvfs *status) {
  hold(path);
  return REAL(statvfs)(path, status);
}

int epoll_wait(int poll, struct epoll_event *events, int count, int timeout) {
  char thread[17] = {0};
  prctl(PR_GET_NAME, thread);
  hold(thread);
  return REAL(epoll_wait)(poll, events, count, timeout);
}
