/* Debian 12's libstdc++ calls arc4random, which alone would make the program need glibc 2.36 instead of 2.34. */
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

uint32_t arc4random(void) {
    uint32_t value;
    if (getentropy(&value, sizeof value) != 0) abort();
    return value;
}
