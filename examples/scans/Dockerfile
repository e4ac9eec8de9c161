# The example and nothing else. Its context is the root of the repository.
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /scans ./examples/scans

FROM scratch
COPY --from=build /scans /scans
USER 65532:65532
ENTRYPOINT ["/scans"]
