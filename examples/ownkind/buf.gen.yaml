# go run github.com/bufbuild/buf/cmd/buf@v1.66.0 generate
version: v2
plugins:
  - local: [go, tool, protoc-gen-go]
    out: .
    opt: paths=source_relative
