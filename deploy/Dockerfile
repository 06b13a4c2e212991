# Build from the root of a clone: docker build -f deploy/Dockerfile -t granary:dev .
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
# This includes .git, from which Go takes the commit that `granary version` shows.
COPY . .
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=true -ldflags=-w -o /granary ./cmd/granary

# The Helm chart's scripts need a POSIX shell, sed and curl.
FROM alpine:3
RUN apk add --no-cache curl
RUN adduser -D -H -u 10001 granary && install -d -o granary -g granary /var/lib/granary /etc/granary/certs
COPY --from=build /granary /usr/local/bin/granary
COPY LICENSE /usr/share/licenses/granary/
USER 10001:10001
EXPOSE 7080 7081 7082 7082/udp
ENTRYPOINT ["granary"]
CMD ["--help"]
