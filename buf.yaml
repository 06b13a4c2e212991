# Our .proto files, and beside them the third-party ones that `make generate` renders (see tools/renderproto.go).
version: v2
modules:
  - path: proto
  - path: build/proto
    lint:
      ignore: [build/proto]
    breaking:
      ignore: [build/proto]
lint:
  use: [STANDARD, COMMENTS]
  disallow_comment_ignores: true
# Stored data, older peers and clients need the binary and JSON encodings, and the methods. A field may be deleted only
# if both its number and its name are reserved. The Go API test covers the names of generated code.
breaking:
  use:
    - WIRE_JSON
    - FIELD_NO_DELETE_UNLESS_NAME_RESERVED
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
    - ENUM_VALUE_NO_DELETE
    - RPC_NO_DELETE
    - PACKAGE_SERVICE_NO_DELETE
