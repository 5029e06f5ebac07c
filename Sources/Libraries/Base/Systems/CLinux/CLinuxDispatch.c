#undef _FORTIFY_SOURCE
#undef _FILE_OFFSET_BITS
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <string.h>

static bool is_pool_monitor(const char *path, int flags) {
  if (flags != (O_RDONLY | O_NONBLOCK) || strncmp(path, "/proc/", 6)) return false;
  return !strcmp(path + 6 + strspn(path + 6, "0123456789"), "/stat");
}

// libdispatch opens /proc/TID/stat of its threads while work waits, and traps if that fails (_dispatch_workq_monitor_pools). No
// reserve helps when the limit is lowered or the whole host is out of files. It does bear a failed read, so it then gets a number
// that no descriptor can have.
int open(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  int descriptor = open64(path, flags, mode);
  return descriptor < 0 && (errno == EMFILE || errno == ENFILE) && is_pool_monitor(path, flags) ? INT_MAX : descriptor;
}
