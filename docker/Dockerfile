# A drop-in replacement for the apache/kafka image: the same port, variables, paths and user, without Java or a distribution.
#
#   docker build -f docker/Dockerfile -t weir .
#   docker buildx build -f docker/Dockerfile --platform linux/amd64,linux/arm64 -t weir .
#
# The build stage runs on the builder's own platform and cross-compiles, so nothing is emulated. BUILD_IMAGE is any Debian 12.
# The legacy builder sets neither BUILDPLATFORM nor TARGETARCH, and builds for its own platform.
ARG BUILD_IMAGE=debian:12-slim
FROM --platform=${BUILDPLATFORM:-linux} ${BUILD_IMAGE} AS build
ARG TARGETARCH
COPY docker/build /build-step
RUN /build-step packages ${TARGETARCH}
COPY . /source
RUN /build-step compile ${TARGETARCH}

FROM scratch
COPY --from=build /image /
USER 1000:1000
WORKDIR /opt/kafka
ENV PATH=/usr/bin:/bin:/opt/kafka/bin
ENV WEIR_DEFAULT_REGISTRY_PORT=8081
EXPOSE 9092 8081 9324
VOLUME ["/var/lib/kafka/data", "/etc/kafka/secrets", "/mnt/shared/config"]
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/etc/kafka/docker/health"]
CMD ["/etc/kafka/docker/run"]
