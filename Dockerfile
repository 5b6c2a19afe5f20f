# syntax=docker/dockerfile:1

# Docker without BuildKit does not set this variable. "linux" selects the architecture of the machine that builds.
ARG BUILDPLATFORM=linux

# Keep the Go version in sync with go.mod and .github/actions/setup.
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without VERSION, the programs report the upcoming release, such as v0.1.0-dev.
ARG VERSION
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags "-s -w -X github.com/semserver/semserver/internal/version.release=${VERSION}" -o /out/ ./cmd/semserver ./cmd/semctl \
 && mkdir -p /data

# The image has two static binaries, no shell, and a non-root user. Copy semctl into your job images,
# or run it in place: docker exec semserver semctl list
FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /out/semserver /out/semctl /usr/local/bin/
COPY LICENSE THIRD_PARTY_NOTICES /usr/share/doc/semserver/
COPY --from=build --chown=nonroot:nonroot /data /data
VOLUME /data
EXPOSE 7360 7362

# A published port requires listening on all interfaces. Protected mode then rejects clients outside
# the container until you set a password, or set SEMSERVER_PROTECTED_MODE=no on a trusted network.
# docs/operation/install.md has the commands for a password.
#
# Without a password, HTTP clients that use the container's name also need SEMSERVER_ALLOW_HOST=NAME.
#
# A --config file overrides these three values. cmd/semserver/image.go repeats them for that.
ENV SEMSERVER_LISTEN=0.0.0.0:7360 \
    SEMSERVER_HTTP=0.0.0.0:7362 \
    SEMSERVER_DATA_DIR=/data

# A graceful shutdown takes up to 10 seconds, plus a few more to close the
# backend. Allow for both with `docker stop -t 20`.
ENTRYPOINT ["/usr/local/bin/semserver"]
