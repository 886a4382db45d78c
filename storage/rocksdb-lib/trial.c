/* Tries the library that was just built: it opens with LZ4 and zstd, and reads back what was flushed. Valid C and C++. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rocksdb/c.h"

static void check(const char *what, char *error) {
    if (error != NULL) {
        fprintf(stderr, "error: RocksDB does not work: %s: %s\n", what, error);
        _Exit(1);
    }
}

int main(int count, char **arguments) {
    if (count != 2) return 2;
    char value[4096];
    memset(value, 'v', sizeof value);
    char *error = NULL;
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_create_if_missing(options, 1);
    rocksdb_options_set_compression(options, rocksdb_lz4_compression);
    /* RocksDB checks these when it opens. */
    int levels[] = {rocksdb_lz4_compression, rocksdb_zstd_compression};
    rocksdb_options_set_compression_per_level(options, levels, 2);
    rocksdb_t *database = rocksdb_open(options, arguments[1], &error);
    check("open", error);
    rocksdb_writeoptions_t *write = rocksdb_writeoptions_create();
    rocksdb_put(database, write, "key", 3, value, sizeof value, &error);
    check("write", error);
    rocksdb_flushoptions_t *flush = rocksdb_flushoptions_create();
    rocksdb_flush(database, flush, &error);
    check("flush", error);
    size_t length = 0;
    char *read = rocksdb_get(database, rocksdb_readoptions_create(), "key", 3, &length, &error);
    check("read", error);
    if (length != sizeof value || memcmp(read, value, length) != 0) check("read", (char *)"another value came back");
    rocksdb_close(database);
    return 0;
}
