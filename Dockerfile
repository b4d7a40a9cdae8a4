# A replacement for apache/kafka, cp-kafka, confluent-local and bitnami/kafka; see docs/how-to/containers.md.
ARG BUILD_IMAGE=docker.io/library/golang:1.27-alpine
ARG BASE_IMAGE=docker.io/library/alpine:3.24

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/go/cache \
    GOCACHE=/go/cache sh packaging/build /quire

FROM ${BASE_IMAGE}
# The start script, and those of Testcontainers, need bash.
RUN test -x /bin/bash || apk add --no-cache bash
COPY --from=build /quire /usr/bin/quire
COPY packaging/image/ /etc/kafka/docker/
COPY LICENSE THIRD_PARTY_NOTICES.txt /opt/kafka/
# A new volume takes the mode of its mount point, so these directories are open to any uid.
RUN echo 'appuser:x:1000:1000::/home/appuser:/bin/bash' >>/etc/passwd && echo 'appuser:x:1000:' >>/etc/group \
    && quire link /opt/kafka/bin && mv /etc/kafka/docker/tool /opt/kafka/ \
    && for tool in /opt/kafka/bin/kafka-*; do ln -sf ../tool "$tool" || exit; done \
    && for tool in /opt/kafka/bin/kafka-*; do case $tool in *.sh) ;; *) for dir in /bin /usr/bin; do ln -sf /opt/kafka/tool "$dir/${tool##*/}" || exit; done;; esac; done \
    && mkdir -p /home/appuser /etc/kafka/secrets /mnt/shared/config /etc/confluent /opt/bitnami/kafka /opt/bitnami/scripts \
    && chmod -R 755 /etc/kafka /opt/kafka/tool && chmod 644 /etc/kafka/docker/server.properties \
    && mv /etc/kafka/docker/confluent/cub /usr/bin/ && ln -s cub /usr/bin/ub \
    && mv /etc/kafka/docker/confluent /etc/confluent/docker && cp /etc/kafka/docker/bash-config /etc/confluent/docker/ \
    && ln -s /etc/kafka/docker/bitnami /opt/bitnami/scripts/kafka && ln -s /opt/kafka/bin /opt/bitnami/kafka/ \
    && ln -s /etc/kafka/docker/bitnami/entrypoint.sh /etc/kafka/docker/bitnami/run.sh / \
    && mkdir -p -m 777 /opt/kafka/config /var/lib/kafka/data /tmp/kraft-combined-logs /tmp/kafka-logs \
       /bitnami /bitnami/kafka /bitnami/kafka/data /opt/bitnami/kafka/config \
    && chown -hR 1000:1000 /home/appuser /etc/kafka /etc/confluent /mnt/shared/config /opt/kafka /var/lib/kafka /bitnami \
    && chgrp 0 /etc/kafka && chmod 775 /etc/kafka
# Start scripts for cp-kafka write to the working directory. That of the other images is /, as in ./opt/kafka/bin/kafka-topics.sh.
# It was / here too, so quire serve must go on finding its ./data in a volume at /data.
RUN chmod 1777 /home/appuser && ln -s /bin /bitnami /data /etc /mnt /opt /tmp /usr /var /entrypoint.sh /run.sh /home/appuser/
WORKDIR /home/appuser
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin
USER 1000:1000
EXPOSE 9092
VOLUME ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m CMD ["quire", "container", "health"]
CMD ["/etc/kafka/docker/run"]
