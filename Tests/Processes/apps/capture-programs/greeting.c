// Prints the greeting of HOST PORT. Linked with musl, it has that library's resolver.
#include <netdb.h>
#include <unistd.h>

int main(int count, char **words) {
  struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
  if (count != 3 || getaddrinfo(words[1], words[2], &hints, &found)) return 1;
  int fd = socket(found->ai_family, SOCK_STREAM, 0);
  if (connect(fd, found->ai_addr, found->ai_addrlen)) return 2;
  char text[256];
  for (ssize_t length; (length = read(fd, text, sizeof text)) > 0;) write(1, text, length);
}
