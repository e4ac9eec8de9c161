# The commands and nothing else: docker build -t tandem --build-arg REVISION=$(git rev-parse HEAD) .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without cgo the binaries need no libc; without paths and with the revision
# they can be built again and compared. tools/dist/goreleaser.yaml explains the tag.
ENV CGO_ENABLED=0
RUN go build -tags grpcnotrace -trimpath -ldflags="-s -w" -o /out/bin/ ./cmd/tandem ./cmd/shim
# The program acts by its name. These are hard links, so that another image can copy each name alone.
RUN ln /out/bin/tandem /out/bin/node && ln /out/bin/tandem /out/bin/registrar
# A registrar without a home or --state-dir keeps its queue in /tmp.
RUN mkdir -m 1777 /out/tmp

FROM scratch
ARG VERSION=0.8.0
ARG REVISION
LABEL org.opencontainers.image.title="tandem" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.description="A distributed actor cluster" \
      org.opencontainers.image.source="https://github.com/tandem-actors/tandem"
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /
ENV PATH=/bin
USER 65532:65532
# HTTP API, NATS for nodes, NATS routes, gossip.
EXPOSE 8400 4222 6222 7946 7946/udp
CMD ["tandem", "--help"]
