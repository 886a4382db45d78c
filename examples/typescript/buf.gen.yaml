version: v2
inputs:
  - directory: ../../proto/proto
    paths: [../../proto/proto/tidemark/v1]
plugins:
  - local: protoc-gen-es
    out: src/generated
    opt: [target=ts, import_extension=js]
