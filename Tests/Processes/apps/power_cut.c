// Preloaded, it records what a power cut would spare: each sync copies its file into the folder $SYNCED, under the inode's number.
// The process dies instead of its sync number $LAST_SYNC.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

static atomic_int syncs;

int fsync(int file) {
  if (++syncs == atoi(getenv("LAST_SYNC"))) kill(getpid(), SIGKILL);
  struct stat status;
  if (fstat(file, &status) != 0 || !S_ISREG(status.st_mode)) return 0;
  char source[64], copy[PATH_MAX], link[PATH_MAX + 8], draft[PATH_MAX + 8];
  snprintf(source, sizeof source, "/proc/self/fd/%d", file);
  snprintf(copy, sizeof copy, "%s/%lu", getenv("SYNCED"), (unsigned long)status.st_ino);
  snprintf(link, sizeof link, "%s.link", copy);
  snprintf(draft, sizeof draft, "%s.draft", copy);
  // The link keeps a later file from getting the same number.
  linkat(AT_FDCWD, source, AT_FDCWD, link, AT_SYMLINK_FOLLOW);
  int from = open(source, O_RDONLY | O_CLOEXEC);
  int to = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (from < 0 || to < 0) abort();
  while (sendfile(to, from, NULL, 1 << 30) > 0) continue;
  close(from);
  close(to);
  return rename(draft, copy);
}

int fdatasync(int file) { return fsync(file); }
