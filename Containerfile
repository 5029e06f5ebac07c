# The demo, built from source, for machines without Linux or Swift. packaging/kubernetes has the image of a real node.
#   docker build -t mesh-demo -f Containerfile .
#   docker run --rm -it --name mesh-demo -p 127.0.0.1:8080:18080 -p 127.0.0.1:15022:18022 mesh-demo
# The packages for hosts of one processor, into .build/package/amd64 or .build/package/arm64:
#   docker build --platform linux/amd64 --target packages --output .build/package -f Containerfile .
FROM swift:6.3-bookworm AS source
WORKDIR /mesh-node
COPY scripts/install scripts/install
RUN scripts/install/packages make socat && scripts/install/libraries
COPY . .

FROM source AS packaging
ARG GOAL=package
ARG TARGETARCH
# Docker's legacy builder runs this stage for the demo too. It sets no TARGETARCH, and cannot export files.
RUN mkdir /packages && if [ -n "$TARGETARCH" ]; then make "$GOAL" && mv .build/package "/packages/$TARGETARCH"; fi

FROM scratch AS packages
COPY --from=packaging /packages /

FROM source AS demo
RUN make build-demo
ENV PATH=/mesh-node/.build/bin:$PATH
EXPOSE 18080 18022
ENTRYPOINT ["packaging/demo-in-container"]
