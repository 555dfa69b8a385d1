# An image with nothing in it but pen, penctl, their licences and the public certificate authorities.
#
#	docker build -f deploy/Dockerfile -t pen .
#
# Go compiles for the other architectures, so they need no emulator. Docker's legacy builder sets
# neither BUILDPLATFORM nor TARGETARCH, and builds for its own machine.
FROM --platform=${BUILDPLATFORM:-linux} golang:1.27 AS build
RUN apt-get update && apt-get install -y --no-install-recommends libcap2-bin
# The image would otherwise ignore the line `toolchain` of go.mod.
ENV GOTOOLCHAIN=auto
WORKDIR /src
COPY go.mod go.sum ./
COPY third_party third_party
RUN go mod download
COPY . .
# Without it the programs have the version number of the source, and no commit.
ARG VERSION=
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$VERSION" -o /image/ ./cmd/pen ./cmd/penctl
# An engine gives capabilities to nobody but root. These come with the program instead, and
# only as far as the container has them: without any, pen serves as a node alone.
RUN setcap cap_net_admin,cap_net_raw,cap_net_bind_service,cap_bpf,cap_perfmon+p /image/pen
# For `ssl_servers verify`.
RUN install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt
# The licences of the linked modules require that their texts go with the programs.
RUN install -D -m 644 LICENSE /image/usr/share/doc/pen/LICENSE
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH deploy/package/licences.sh >/image/usr/share/doc/pen/copyright
RUN mkdir -p /home/run/pen /home/var/lib/pen

FROM scratch
COPY --from=build /image/ /
COPY deploy/passwd deploy/group /etc/
# What pen writes. A new volume takes the owner over from here.
COPY --from=build --chown=65532:65532 /home/ /
USER 65532:65532
# For `docker exec NAME penctl`.
ENV PATH=/
ENTRYPOINT ["/pen", "-f", "-F", "/etc/pen/pen.conf", "-C", "/run/pen/ctl", "--data-dir", "/var/lib/pen"]
