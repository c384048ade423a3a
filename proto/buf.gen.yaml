version: v2
plugins:
  - local: protoc-gen-go
    out: ../internal/gen
    opt: paths=source_relative
  - local: protoc-gen-connect-go
    out: ../internal/gen
    opt: paths=source_relative
  - local: tsgen
    out: ../engine/admin/ui/src/gen
    strategy: all
