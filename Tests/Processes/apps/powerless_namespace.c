// Stands in for Ubuntu 24.04's AppArmor: a user namespace can be made, and gives no capabilities.
#define _GNU_SOURCE
#include <linux/capability.h>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

int unshare(int flags) {
  int result = syscall(SYS_unshare, flags);
  struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
  struct __user_cap_data_struct none[2] = {0};
  if (result == 0 && flags & CLONE_NEWUSER) syscall(SYS_capset, &header, none);
  return result;
}
