// Preloaded into a node: resolves nodeN.desk.test to $LINKS_NETWORK followed by N. While the file $LINKS_SLOW_NAMES exists, each
// such look-up takes 2 s.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef int look_up(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    look_up *real = (look_up *)dlsym(RTLD_NEXT, "getaddrinfo");
    int node;
    if (name == NULL || strstr(name, ".desk.test") == NULL || sscanf(name, "node%d", &node) != 1) {
        return real(name, service, hints, found);
    }

    if (access(getenv("LINKS_SLOW_NAMES"), F_OK) == 0) {
        sleep(2);
    }

    char address[32];
    snprintf(address, sizeof address, "%s%d", getenv("LINKS_NETWORK"), node);
    return real(address, service, hints, found);
}
