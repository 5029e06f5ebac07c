// Makes --no-parallel the default of the test program, for which Swift Testing has no setting.
// Simulations keep all threads of the process busy, and would starve the tests that have deadlines on real clocks.
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool has(char **arguments, const char *word) {
  while (*arguments && strcmp(*arguments, word) != 0) arguments++;
  return *arguments != NULL;
}

__attribute__((constructor)) static void run_serially(int count, char **arguments) {
  if (!has(arguments, "swift-testing") || has(arguments, "--parallel") || has(arguments, "--no-parallel")) return;
  char *serial[count + 2];
  memcpy(serial, arguments, count * sizeof *serial);
  serial[count] = "--no-parallel";
  serial[count + 1] = NULL;
  execvp(arguments[0], serial);
  perror("cannot start the tests again with --no-parallel");
  _exit(1);
}
