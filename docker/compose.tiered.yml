# Adds tiered storage to compose.yml, with MinIO as the S3 server:
#
#   docker compose -f docker/compose.yml -f docker/compose.tiered.yml up -d
#   weir remote check
#   weir topic create events -c remote.storage.enable=true -c local.retention.ms=1h
#
# The S3 server is reachable only from the containers. Its password is public unless you set S3_SECRET, so use this file only for trials.
x-store: &store
  depends_on:
    s3: {condition: service_started}
  environment:
    KAFKA_WEIR_REMOTE_URL: s3://weir/cluster
    KAFKA_WEIR_REMOTE_S3_ENDPOINT: http://s3:9000
    AWS_ACCESS_KEY_ID: weir
    AWS_SECRET_ACCESS_KEY: ${S3_SECRET:-only-for-trials}

services:
  s3:
    image: ${S3_IMAGE:-minio/minio:RELEASE.2025-01-20T14-49-07Z}
    restart: unless-stopped
    entrypoint: [sh, -c, "mkdir -p /data/weir && exec minio server /data"]  # the directory becomes the bucket
    environment:
      MINIO_ROOT_USER: weir
      MINIO_ROOT_PASSWORD: ${S3_SECRET:-only-for-trials}
      MINIO_BROWSER: "off"
      MINIO_UPDATE: "off"
    volumes: ["objects:/data"]
  weir-1: *store
  weir-2: *store
  weir-3: *store

volumes: {objects: }
